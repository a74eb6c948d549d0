# An example cluster file. Start it with `outlast up examples/cluster.yaml`. `outlast ls settings` lists every key.
name: mine
system: patroni                     # or pg_auto_failover, streaming, pgpool, etcd, raftlog
nodes:
  - {name: pg-a, role: primary, priority: 100}
  - {name: pg-b}
  - {name: pg-c, role: read-only}   # replicates, but is never promoted
dcs: 1                              # number of etcd members
sync: on                            # commits wait for a standby; with off, a failover can lose data
profile: fast                       # the shortest timeouts that the cluster manager allows
postgresql: {parameters: {work_mem: 8MB}}
services:
  - {name: haproxy, kind: haproxy}  # skipped with a note if HAProxy is not installed
