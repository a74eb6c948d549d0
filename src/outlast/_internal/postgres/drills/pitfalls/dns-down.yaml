# Goal: standbys reconnect to the primary while the DNS server is down.
# Method: members connect by host name. The DNS server is powered off, and then the primary's replication connections
# are reset. Each node also has its peers in /etc/hosts.
# Expected verdict: pass.
title: Reset replication connections while DNS is down
cluster:
  preset: patroni
  profile: fast
  sync: strict
  hostnames: files
  services: [{name: dns, kind: dns}]
workload: {append: {clients: 4, rate: 50/s}}
timeline:
  - {at: 2s, fault: host_power_off, on: dns, heal: 13s}
  - {at: 3s, fault: net_reset, on: primary, heal: 0.5s, params: {peers: nodes}}
duration: 20s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 7}
