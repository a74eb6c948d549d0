title: Check single-key linearizability while members are partitioned, killed and paused
