# Goal: a standby that cannot reach the primary is not promoted while the witness can still reach the primary.
# Method: only the link between the two servers is blocked. The witness and all clients can reach both servers.
# Expected verdict: pass.
# Source: EnterpriseDB/repmgr issue 821.
title: Partition the standby from the primary while the witness can reach both
cluster: {preset: repmgr-witness, profile: fast, sync: off, repmgr: {primary_visibility_consensus: on}}
workload: {append: {clients: {follow: 8, pinned: on}, rate: 500/s}}
timeline:
  - {at: 3s, fault: net_partition, on: primary, heal: 30s, params: {kind: replication-only}}
duration: 38s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true}
