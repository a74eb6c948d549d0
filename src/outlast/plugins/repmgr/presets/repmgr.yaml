# Three PostgreSQL servers under repmgr, each with a repmgrd that fails over automatically.
system: repmgr
nodes: 3
sync: on
