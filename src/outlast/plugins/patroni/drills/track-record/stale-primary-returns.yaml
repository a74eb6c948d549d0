# Goal: a primary that was frozen through a failover does not lead again.
# Method: the primary's host is frozen until a standby is promoted, whose Patroni is stopped soon afterwards. The old
# primary wakes up and finds no leader key. Patroni lets a running primary take the key unless the history in etcd shows a
# later timeline, which the new primary had not written yet. The new primary is rewound and loses its commits.
# This drill fails, even with a watchdog, which is frozen together with its host.
title: The primary is frozen, its successor is stopped soon after the promotion, then the old primary wakes up
cluster: {sync: on, profile: fast}
workload: {append: {clients: {follow: 2, pinned: on}, rate: 50/s}}
timeline:
  - {at: 2s, fault: host_frozen, on: primary, heal: 32s}
  - {at: 26s, fault: process_stop, on: primary, heal: 14s, params: {process: manager}}
duration: 44s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
