# Three PostgreSQL servers with streaming replication and no cluster manager.
system: streaming
nodes: 3
sync: on
