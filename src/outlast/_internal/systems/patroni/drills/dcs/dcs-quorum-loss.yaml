# Goal: the primary demotes itself when the DCS loses quorum, and writes resume when quorum is restored.
# Method: two of the three etcd members are killed. With `--set patroni.failsafe_mode=true`, the primary keeps running
# as long as it can reach all other nodes.
# Expected verdict: pass.
title: Kill a majority of the etcd members and check for data loss
cluster: {dcs: 3}
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 5s, fault: dcs_kill, on: dcs-majority, heal: 40s}
duration: 75s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 70}
