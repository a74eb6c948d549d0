# Goal: a primary that was frozen during a failover does not become the primary again.
# Method: the primary's host is frozen until a standby is promoted. Patroni on the new primary is stopped soon
# afterwards. The old primary resumes and finds no leader key. Patroni lets a running primary acquire the key unless the
# history in etcd shows a later timeline, and the new primary has not written that entry yet. The new primary is then
# rewound and loses its commits.
# This drill is expected to fail even with a watchdog, because the watchdog is frozen with its host.
title: Resume a frozen primary just after the newly promoted primary has stopped
cluster: {sync: on, profile: fast}
workload: {append: {clients: {follow: 2, pinned: on}, rate: 50/s}}
timeline:
  - {at: 2s, fault: host_frozen, on: primary, heal: 32s}
  - {at: 26s, fault: process_stop, on: primary, heal: 14s, params: {process: manager}}
duration: 44s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 60, leader_changes: 1}
