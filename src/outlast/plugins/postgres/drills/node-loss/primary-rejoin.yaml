# Goal: an old primary that comes back follows the new one without anyone's help, rewound where it must be.
# Method: the primary's host loses its power and gets it back once another node has taken over; its manager is started
# as at any boot, and the node must be seen as a standby on the new timeline, in time and with the same rows.
title: An old primary comes back as a standby by itself
workload: {append: {clients: 8, rate: 500/s}}
timeline:
  - {at: 2s, fault: host_power_off, on: primary, heal: after_failover}
duration: 60s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, rejoin_s: 60, leader_changes: 1}
