# Goal: open sessions survive the expiry of the primary's certificate, and new sessions work after renewal.
# Method: the certificate is expired for 3 s. After the renewal, the primary terminates all sessions.
# Expected verdict: pass.
title: Renew an expired certificate before clients reconnect
cluster: {tls: on}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: cert_expired, on: primary, heal: 3s}
  - {at: 7s, fault: backend_terminate, on: primary}
duration: 24s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 8}
