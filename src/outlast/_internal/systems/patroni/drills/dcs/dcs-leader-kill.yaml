# Goal: etcd elects a new leader without interrupting PostgreSQL writes.
# Method: the leader of a three-member etcd cluster is killed with SIGKILL and restarted 5 s later.
# Expected verdict: pass.
title: Kill the etcd leader and check that writes continue
cluster: {dcs: 3}
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 4s, fault: process_kill, on: dcs-leader, heal: 5s, params: {process: etcd}}
duration: 20s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 3}
