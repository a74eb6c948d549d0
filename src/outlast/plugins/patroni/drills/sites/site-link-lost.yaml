# Goal: writes resume when the link between two sites is lost while the witness still sees both.
# Method: nothing passes between zones a and b; clients reach both. Commits wait for the synchronous standby until the
# primary gives up on it, which takes wal_sender_timeout: 60 s by default, 5 s here.
title: Cut the link between two sites that the witness still sees
cluster: {preset: two-sites-and-witness, profile: fast, postgresql: {parameters: {wal_sender_timeout: 5s}}}
workload: {append: {clients: {follow: 4, pinned: on}, rate: 50/s}}
timeline:
  - {at: 3s, fault: net_partition, on: "link:a-b", heal: 40s}
duration: 45s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 35}
