# Goal: clients can still connect after the certificate authority (CA) is replaced.
# Method: the new CA certificate is distributed to all hosts and clients, and then the servers get new certificates.
# The primary terminates all sessions to force new TLS handshakes.
# Expected verdict: pass.
title: Replace the certificate authority under load
cluster: {tls: on}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: ca_rotated, on: all, heal: 18s, params: {trusted: true}}
  - {at: 5s, fault: backend_terminate, on: primary}
duration: 24s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 8}
