# Goal: quorum commit loses no committed writes when both standbys fail just after one of them was promoted.
# Method: the primary is partitioned from etcd and demotes itself. With quorum commit, the new primary accepts writes
# 1-2 s before it updates the synchronous state in etcd. The other two nodes lose power in that window. The state still
# lists the old primary as the leader, so it is promoted without a vote and without the new primary's commits.
# Expected verdict: fail (lost_writes, split_brain, replicas_equal or recovery), or pass if it misses the race. A
# watchdog does not help. With --set sync=on, no data is lost.
title: Power off the new primary and its standby just after a failover (quorum commit)
cluster: {sync: quorum, profile: fast, watchdog: on}
workload: {append: {clients: {follow: 2, pinned: on}, rate: 50/s}}
timeline:
  - {at: 2s, fault: net_partition, on: primary, heal: 23s, params: {kind: dcs-only}}
  - {at: 23s, fault: host_power_off, on: 'pg-node-2,pg-node-3', heal: 26s}
duration: 52s
recovery: 30s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
