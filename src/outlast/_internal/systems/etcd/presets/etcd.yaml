# A standalone etcd cluster with three members.
system: etcd
nodes: 3
sync: on
