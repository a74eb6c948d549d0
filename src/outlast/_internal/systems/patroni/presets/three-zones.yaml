# Patroni across three availability zones of one region, with a node and an etcd member in each.
system: patroni
nodes: 3
dcs: 3
sync: on
zones:
  a: [pg-node-1, etcd-node-1]
  b: [pg-node-2, etcd-node-2]
  c: [pg-node-3, etcd-node-3]
links:
  a-b: {delay: 1ms}
  a-c: {delay: 1ms}
  b-c: {delay: 1ms}
