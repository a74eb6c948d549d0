title: Check etcd's consistency guarantees on every member
system: etcd
drills: [kv-partition, kv-leader-kill]
checks:
  - .suite:CHECKS
