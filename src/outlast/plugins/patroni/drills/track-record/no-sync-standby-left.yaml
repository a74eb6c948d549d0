# Goal: the cluster fails over when the primary is stopped just after its synchronous standby was restarted.
# Method: a standby gives up its synchronous status before a restart, and the primary is stopped before another has it.
# Only a synchronous standby may be promoted, as Patroni documents, so nobody leads until the primary is back.
# This drill fails. It shows the price of synchronous_mode.
title: The synchronous standby is restarted, and the primary is stopped before another takes its place
cluster: {sync: on, profile: fast}
workload: {append: {clients: 2, rate: 20/s}}
timeline:
  - {at: 2s, action: restart, on: sync-standby}
  - {at: 4s, fault: process_stop, on: primary, heal: 25s, params: {process: manager}}
duration: 38s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 15}
