# Goal: members can be restarted one at a time under load, as in a rolling upgrade.
# Method: each member is stopped with SIGTERM and restarted, and must rejoin before the next one is stopped. The leader
# transfers leadership before it shuts down.
# Expected verdict: pass.
title: Perform a rolling restart of all members under load
cluster: raftlog
needs: [restartable]
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, action: restart, on: all}
duration: 20s
until: recovered
checks: {acked_lost: 0, outage_s: 5s, replicas_equal: true}
