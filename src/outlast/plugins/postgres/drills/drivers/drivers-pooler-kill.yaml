# Goal: drivers reconnect when their pooler restarts.
# Method: all clients go through PgBouncer in transaction mode, which is killed and started three seconds later.
title: Drivers while PgBouncer is killed and restarted
cluster: {profile: fast}
workload: {append: {clients: 3, rate: 20/s}, drivers: {clients: 2}}
route: pgbouncer
timeline:
  - {at: 3s, fault: process_kill, on: pgbouncer, heal: 3s, params: {process: pgbouncer}}
duration: 20s
checks: {acked_lost: 0, reconnect_s: 10}
