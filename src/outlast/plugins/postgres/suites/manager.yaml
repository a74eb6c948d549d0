title: The manager of the primary, and the monitor, die alone
