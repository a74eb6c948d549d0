# Three PostgreSQL servers managed by repmgr, with automatic failover by repmgrd.
system: repmgr
nodes: 3
sync: on
