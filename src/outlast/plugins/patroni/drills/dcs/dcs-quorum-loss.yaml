# Goal: without a quorum of the DCS nobody may lead, so the primary steps down; once the quorum is back, it leads again.
# Method: two of three members die. `--set patroni.failsafe_mode=true` keeps the primary as long as it reaches all others.
title: Lose the quorum of the DCS; nothing acknowledged may be lost
cluster: {dcs: 3}
workload: {append: {clients: 8, rate: 100/s}}
timeline:
  - {at: 5s, fault: dcs_kill, on: dcs-majority, heal: 40s}
duration: 75s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 70}
