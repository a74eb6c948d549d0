# Goal: a partitioned standby does not promote itself while the primary is still accepting writes.
# Method: the standby and the primary are in different locations. repmgrd promotes a standby only if it can reach a node
# in the primary's location. Clients can reach both servers.
# Expected verdict: pass.
# Source: EnterpriseDB/repmgr issue 439; repmgr documentation, "Handling network splits with repmgrd".
title: Partition a standby that is in a different location from the primary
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
