# Three PostgreSQL servers with streaming replication and nobody in charge of them.
system: streaming
nodes: 3
sync: on
