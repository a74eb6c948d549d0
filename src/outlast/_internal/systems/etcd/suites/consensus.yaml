title: Check etcd's consistency guarantees on every member
system: etcd
targets_dcs: true
drills: [kv-partition, kv-leader-kill]
checks:
  - .suite:CHECKS
