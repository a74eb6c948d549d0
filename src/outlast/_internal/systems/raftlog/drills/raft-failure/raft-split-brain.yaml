# Goal: no member accepts a write without a majority.
# Method: all three members are partitioned from each other. Clients can reach every member, and one extra client is
# pinned to each. No write sent during the partition may be acknowledged before the partition heals.
# Expected verdict: pass.
title: Partition all members from each other and check that no write is accepted
cluster: raftlog
workload: {log: {clients: {follow: 8, pinned: on}, rate: 200/s}}
timeline:
  - {at: 4s, fault: net_partition, on: majority, heal: 8s, params: {kind: isolate}}
duration: 24s
until: recovered
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 20s, replicas_equal: true}
