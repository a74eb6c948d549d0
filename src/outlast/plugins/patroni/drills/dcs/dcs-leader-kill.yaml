# Goal: the consensus store elects a new leader without any effect on writes.
# Method: three etcd members; the one that leads gets SIGKILL and is started again five seconds later.
title: Kill the consensus store's leader; writes do not notice
cluster: {dcs: 3}
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 4s, fault: process_kill, on: dcs-leader, heal: 5s, params: {process: etcd}}
duration: 20s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 3}
