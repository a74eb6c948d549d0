# An example drill. Run it with `outlast drill examples/drill.yaml --system examples/cluster.yaml`
name: cut-off-and-come-back
title: Isolate the primary from its peers and check that no committed write is lost
workload: {append: {clients: 8, rate: 200/s}}
timeline:
  - {at: 5s, fault: net_partition, on: primary, heal: after_failover, params: {kind: isolate}}
duration: 45s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
