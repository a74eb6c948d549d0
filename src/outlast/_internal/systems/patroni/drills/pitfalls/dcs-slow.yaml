# Goal: a healthy primary keeps accepting writes while etcd's response time exceeds retry_timeout.
# Method: a round trip to etcd takes 4 s, and retry_timeout is 3 s. With failsafe_mode, the primary keeps running as
# long as it can reach every other member.
# Expected verdict: pass.
# Source: Patroni documentation, "DCS Failsafe Mode".
title: Delay etcd responses beyond Patroni's retry_timeout
cluster: {preset: patroni, profile: fast, patroni: {failsafe_mode: true}}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 3s, fault: net_delay, on: dcs-all, heal: 15s, params: {delay_ms: 2000, peers: nodes}}
duration: 22s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 4}
