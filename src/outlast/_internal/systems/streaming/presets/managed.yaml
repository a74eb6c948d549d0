# An imitation of a managed database such as Amazon RDS or Aurora, for testing your own program.
# The program gets one name, which still resolves to the old primary for a while after a promotion. That server has
# vanished if its host lost power, and otherwise returns read-only.
# Sources: the Amazon RDS User Guide (Multi-AZ has one synchronous standby, and a failover changes a DNS record), and
# AWS's Knowledge Center (Aurora's records live for 5 s, and its old writer restarts as a reader).
# A real failover takes longer. The rest is only a wait for the program, so the lab leaves it out.
system: streaming
nodes: 2
sync: on
profile: fast
endpoint: {stale_for: 5s}
postgresql:
  parameters: {wal_sender_timeout: 60s} # PostgreSQL's default, so that a standby that stalls causes no failover
