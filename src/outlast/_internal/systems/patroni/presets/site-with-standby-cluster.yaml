# A Patroni cluster and a standby cluster in two sites, each with its own etcd. Site b replicates asynchronously from
# site a until it is promoted manually.
system: patroni
nodes: 4
dcs: 2
sync: on
zones:
  a: [pg-node-1, pg-node-2, etcd-node-1]
  b: [pg-node-3, pg-node-4, etcd-node-2]
links:
  a-b: {delay: 10ms}
standby_cluster: b
