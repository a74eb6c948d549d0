# Goal: without a majority nobody accepts a write, on whichever side a client stands.
# Method: two of three members are cut off, each alone, while clients, one more of them pinned to each member, reach all
# of them; then the partition is healed. No write that was sent meanwhile may be acknowledged before that.
# Source: requirements of the Raft log, failure suite, "Split Brain Prevention".
title: Split three members into minorities; no write is accepted until they meet again
cluster: raftlog
workload: {log: {clients: {follow: 8, pinned: on}, rate: 200/s}}
timeline:
  - {at: 4s, fault: net_partition, on: majority, heal: 8s, params: {kind: isolate}}
duration: 24s
until: recovered
checks: {acked_lost: 0, accepted_without_majority: 0, writable_again_s: 10s, outage_s: 20s, replicas_equal: true}
