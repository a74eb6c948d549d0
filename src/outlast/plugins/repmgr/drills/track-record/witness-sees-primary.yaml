# Goal: a standby that loses its primary is not promoted while the witness still sees that primary.
# Method: only the link between the two servers is cut; the witness and all clients reach both.
# Source: EnterpriseDB/repmgr issue 821.
title: Cut the standby off from a primary that the witness still sees
cluster: {preset: repmgr-witness, profile: fast, sync: off, repmgr: {primary_visibility_consensus: on}}
workload: {append: {clients: {follow: 8, pinned: on}, rate: 500/s}}
timeline:
  - {at: 3s, fault: net_partition, on: primary, heal: 30s, params: {kind: replication-only}}
duration: 38s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
