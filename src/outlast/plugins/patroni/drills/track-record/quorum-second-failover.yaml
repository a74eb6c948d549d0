# Goal: quorum commit loses no acknowledged write when both standbys fail just after one of them was promoted.
# Method: the primary is cut off from etcd and steps down. Under quorum commit its successor accepts writes a second or two
# before it rewrites the synchronous state in etcd. Both other nodes lose power in that window. The state still names the
# old primary as the leader, so it needs no vote, and is promoted without its successor's commits.
# With sync=quorum this drill fails if it hits the window, even with a watchdog. With --set sync=on it loses nothing.
title: Quorum commit, the primary loses etcd, then both other nodes lose power just after the failover
cluster: {sync: quorum, profile: fast, watchdog: on}
workload: {append: {clients: {follow: 2, pinned: on}, rate: 50/s}}
timeline:
  - {at: 2s, fault: net_partition, on: primary, heal: 23s, params: {kind: dcs-only}}
  - {at: 23s, fault: host_power_off, on: 'pg-node-2,pg-node-3', heal: 26s}
duration: 52s
recovery: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
