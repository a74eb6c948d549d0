# Goal: drivers reconnect when their connection pooler restarts.
# Method: all clients connect through PgBouncer in transaction mode. It is killed and restarted 3 s later.
# Expected verdict: pass.
title: Test client drivers while PgBouncer is killed and restarted
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
route: pgbouncer
timeline:
  - {at: 3s, fault: process_kill, on: pgbouncer, heal: 3s, params: {process: pgbouncer}}
duration: 20s
checks: {acked_lost: 0, reconnect_s: 10}
