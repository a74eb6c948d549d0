# Goal: quorum commit loses no acknowledged write when the primary's Patroni dies and one standby loses etcd.
# Method: SIGKILL to Patroni on the primary, whose PostgreSQL keeps running. Before the leader key expires, one standby is
# cut off from etcd. It answers the other standby's poll, so that one is promoted, and it keeps confirming the old
# primary's commits. The load is light on purpose: at 10 writes a second the loss was not seen.
# Without a watchdog this drill fails. With --set watchdog=on it passes.
title: Quorum commit, the primary's Patroni dies, then one standby is cut off from etcd
cluster: {sync: quorum, profile: fast}
workload: {append: {clients: {follow: 2, pinned: on}, rate: 2/s}}
timeline:
  - {at: 2s, fault: process_kill, on: primary, heal: 34s, params: {process: manager}}
  - {at: 15s, fault: net_partition, on: pg-node-2, heal: 21s, params: {kind: dcs-only}}
duration: 38s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
