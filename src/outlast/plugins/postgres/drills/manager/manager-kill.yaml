# Goal: a primary whose manager alone dies is fenced before another node is promoted.
# Method: SIGKILL to the manager (Patroni, pg_autoctl) on the primary, its PostgreSQL lives on. Without a watchdog nothing stops it from taking
# writes for ever; clients pinned to each node ask both the old and the new primary.
title: Kill the manager of the primary; its PostgreSQL must not go on alone
workload: {append: {clients: {follow: 8, pinned: on}, rate: 200/s}}
timeline:
  - {at: 5s, fault: process_kill, on: primary, heal: 45s, params: {process: manager}}
duration: 60s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
