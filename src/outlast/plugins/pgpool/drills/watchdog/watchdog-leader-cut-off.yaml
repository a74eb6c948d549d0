# Goal: a Pgpool-II that has lost its peers and the primary promotes nobody, and gives the virtual address up.
# Method: the leader is cut off from the other balancers and from the primary; it still reaches both standbys.
# Source: Pgpool-II 4.3.5, watchdog.c.
title: Cut the leading Pgpool-II off from its peers and the primary
cluster: {preset: pgpool-watchdog, profile: fast}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - at: 3s
    fault: net_partition
    on: watchdog-leader
    heal: 25s
    params: {peers: "pgpool-1,pgpool-2,pgpool-3,pg-node-1"}
duration: 32s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, promotions: 0, outage_s: 18}
