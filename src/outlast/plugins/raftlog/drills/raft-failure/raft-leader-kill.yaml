# Goal: when the leader dies the others elect one of them, and nothing acknowledged is lost.
# Method: eight clients append at a steady rate; the leader's process gets SIGKILL and is started 8 s later.
# Source: requirements of the Raft log, failure suite, "Leader Failure and Re-election" (a new leader within 10 s).
title: Kill the leader; another leads within seconds and nothing acknowledged is lost
cluster: raftlog
workload: {log: {clients: 8, rate: 300/s}}
timeline:
  - {at: 4s, fault: process_kill, on: primary, heal: 8s, params: {process: server}}
duration: 18s
until: recovered
checks: {acked_lost: 0, outage_s: 5s, rejoin_s: 5s, replicas_equal: true, leader_changes: 1}
