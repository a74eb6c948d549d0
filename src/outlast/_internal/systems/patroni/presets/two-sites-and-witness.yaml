# Patroni across two data centres, with a tie-breaking etcd member in a third site.
system: patroni
nodes: 2
dcs: 3
sync: on
zones:
  a: [pg-node-1, etcd-node-1]
  b: [pg-node-2, etcd-node-2]
  witness: [etcd-node-3]
links:
  a-b: {delay: 5ms}
  a-witness: {delay: 10ms}
  b-witness: {delay: 10ms}
