# Goal: a primary that was frozen during a failover does not become the primary again.
# Method: PostgreSQL on the primary hangs, which blocks Patroni after it has read etcd. The host then freezes together
# with its watchdog. A standby is promoted and commits writes. Patroni is then stopped on both other nodes, which frees
# the leader key. The old primary resumes with its outdated view of etcd and renews the key. A renewal recreates a
# missing key without the timeline check of an election, so the other nodes are rewound and their commits are lost.
# Expected verdict: fail (lost_writes or split_brain). It fails even in strict mode with a watchdog.
title: Resume a frozen primary while Patroni is stopped on the other nodes
cluster: {sync: strict, profile: fast, watchdog: on}
workload: {append: {clients: 2, rate: 10/s}}
timeline:
  - {at: 2s, fault: process_pause, on: pg-node-1, heal: 41s, params: {process: server}}
  - {at: 4s, fault: host_frozen, on: pg-node-1, heal: 36s}
  - {at: 35s, fault: process_stop, on: 'pg-node-2,pg-node-3', heal: 12s, params: {process: manager}}
duration: 58s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 90, leader_changes: 1}
