# Three Patroni nodes and three etcd members, behind HAProxy.
# If a port listed in `ports` is in use, a free port is used instead. Use --set ports={} to choose all ports that way.
system: patroni
nodes: [patroni-node-1, patroni-node-2, patroni-node-3]
dcs: [etcd-node-1, etcd-node-2, etcd-node-3]
services:
  - {name: haproxy, kind: haproxy}
sync: on
ports:
  patroni-node-1: 5432
  patroni-node-2: 5433
  patroni-node-3: 5434
  patroni-node-1/rest: 8008
  patroni-node-2/rest: 8009
  patroni-node-3/rest: 8010
  etcd-node-1: 2379
  etcd-node-2: 2381
  etcd-node-3: 2383
  haproxy: 5000
  haproxy/read: 5001
  haproxy/stats: 7000
patroni: # dynamic configuration; ttl, loop_wait and retry_timeout come from the profile (30, 10, 10)
  maximum_lag_on_failover: 1048576
  postgresql: {use_pg_rewind: true, use_slots: true}
