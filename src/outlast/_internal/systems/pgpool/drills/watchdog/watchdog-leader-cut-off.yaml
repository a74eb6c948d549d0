# Goal: a Pgpool-II instance that cannot reach its peers or the primary releases the virtual IP and promotes no standby.
# Method: the watchdog leader is partitioned from the other instances and from the primary, but can still reach both
# standbys.
# Expected verdict: pass.
# Source: Pgpool-II 4.3.5, watchdog.c.
title: Partition the Pgpool-II watchdog leader from its peers and the primary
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
