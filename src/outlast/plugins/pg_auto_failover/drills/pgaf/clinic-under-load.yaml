# Goal: appointments, each with its line in the audit log, are whole or not there, through a failover and a switchover.
# Method: eight clients make appointments and look for patients; the primary is moved in order, then another one's
# host loses its power. Source: requirement B8, requirement B9.
title: Appointments are made through a switchover and the loss of a primary
cluster: {dataset: healthcare}
workload: {healthcare: {clients: 8, rate: 100/s}}
timeline:
  - {at: 3s, action: switchover, on: primary}
  - {at: 18s, fault: host_power_off, on: primary, heal: after_failover}
duration: 50s
until: recovered
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, rejoin_s: 60, leader_changes: 2}
