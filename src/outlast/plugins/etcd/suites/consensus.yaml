title: What a consensus store promises, asked of each of its members
system: etcd
drills: [kv-partition, kv-leader-kill]
checks:
  - .suite:CHECKS
