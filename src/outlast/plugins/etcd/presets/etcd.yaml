# Three etcd members, as a database of their own.
system: etcd
nodes: 3
sync: on
