# Goal: open sessions outlive the primary's certificate, and new ones work once it is renewed.
# Method: the certificate is expired for 3 s. After its renewal the primary ends all sessions.
title: Renew an expired certificate before anyone reconnects
cluster: {tls: on}
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: cert_expired, on: primary, heal: 3s}
  - {at: 7s, fault: backend_terminate, on: primary}
duration: 24s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 8}
