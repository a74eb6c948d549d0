# Goal: members can be restarted one after another under load, as for an upgrade.
# Method: each member is ended with SIGTERM, started, and waited for before the next. A leader that is stopped in order
# hands over first. Source: requirements of the Raft log, recovery suite, "Rolling Restart".
title: Restart member after member under load; a majority is there throughout
cluster: raftlog
needs: [restartable]
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, action: restart, on: all}
duration: 20s
until: recovered
checks: {acked_lost: 0, outage_s: 5s, replicas_equal: true}
