# Three Patroni nodes and one etcd member (the default cluster).
system: patroni
nodes: 3
dcs: 1
sync: on
