# Goal: a standby that is cut off does not promote itself while the primary is alive and takes writes.
# Method: the standby is in another location than the primary, and repmgrd promotes only where it sees a node of the
# primary's location. Clients reach both servers.
# Source: EnterpriseDB/repmgr issue 439; repmgr documentation, "Handling network splits with repmgrd".
title: Cut off a standby that is in another location than its primary
cluster:
  preset: repmgr
  profile: fast
  sync: off
  ports: {}
  nodes: [{tags: {location: east}}, {tags: {location: west}}]
workload: {append: {clients: {follow: 4, pinned: on}, rate: 100/s}}
timeline:
  - {at: 3s, fault: net_partition, on: one-standby, heal: 30s}
duration: 38s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
