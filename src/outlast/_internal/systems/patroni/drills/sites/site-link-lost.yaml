# Goal: writes resume when the link between two sites fails while the witness can still reach both.
# Method: all traffic between zones a and b is dropped, and clients can reach both zones. Commits wait for the
# synchronous standby until wal_sender_timeout expires (60 s by default, 5 s here).
# Expected verdict: pass.
title: Partition two sites from each other while the witness can reach both
cluster: {preset: two-sites-and-witness, profile: fast, postgresql: {parameters: {wal_sender_timeout: 5s}}}
workload: {append: {clients: {follow: 4, pinned: on}, rate: 50/s}}
timeline:
  - {at: 3s, fault: net_partition, on: "link:a-b", heal: 40s}
duration: 45s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 35}
