title: Clock jumps on the primary and a standby
