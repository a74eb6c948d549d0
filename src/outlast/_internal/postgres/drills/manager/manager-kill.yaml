# Goal: a primary whose cluster manager crashes is fenced before a standby is promoted.
# Method: the cluster manager (Patroni or pg_autoctl) on the primary is killed with SIGKILL while PostgreSQL keeps
# running. Without a watchdog, nothing shuts that server down. Clients pinned to each node try to write to both the
# old and the new primary.
# Expected verdict: pass.
title: Kill the cluster manager on the primary and check for split brain
workload: {append: {clients: {follow: 8, pinned: on}, rate: 200/s}}
timeline:
  - {at: 5s, fault: process_kill, on: primary, heal: 45s, params: {process: manager}}
duration: 60s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
