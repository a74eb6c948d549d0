# The CDC drills, plus cases in which a change stream silently goes wrong. See docs/guides/scenarios.md.
title: Check that logical replication delivers every change across failovers and switchovers
cases:
  - name: cdc-slot-not-kept
    title: Without a permanent slot, the consumer misses rows after a failover
    drill: cdc-failover
    system: patroni
    settings:
      - patroni.slots={}
    expected:
      checks: [change_stream]
      anomalies: [missed, phantom]
      why: a newly created slot starts at the current WAL position and skips earlier changes
      must: true
  - name: cdc-without-offsets
    title: A consumer that does not track its own position receives duplicate rows after a failover
    drill: cdc-failover
    system: patroni
    settings: [workload.cdc.offsets=0]
    expected:
      checks: [change_stream]
      anomalies: [duplicated, phantom]
      why: the standby's copy of a slot lags behind the primary's
      must: true
  - name: cdc-ahead-of-standby
    title: The consumer receives rows that no standby has, and the failover discards them
    drill: cdc-failover
    system: patroni
    settings:
      - "timeline=[{at: 4s, fault: net_partition, on: primary, heal: 4s, params: {kind: replication-only}}, {at: 6s, fault: host_power_off, on: primary, heal: after_failover}]"
      - checks.outage_s=30
    expected:
      checks: [change_stream]
      anomalies: [phantom, missed]
      why: logical decoding does not wait for synchronous standbys
      must: true
  - name: cdc-subscriber-slot-not-kept
    title: Without a permanent slot, a subscriber misses rows after a restart, switchover or failover
    drill: cdc-subscriber
    system: patroni
    settings:
      - patroni.slots={}
    expected:
      checks: [change_stream]
      anomalies: [missed]
      why: a newly created slot starts at the current WAL position and skips earlier changes
      must: true
  - name: cdc-failover-slot-not-synced
    title: A failover slot that is not synchronized to a standby is lost with the primary
    drill: cdc-failover-slot
    system: patroni
    settings: [postgresql.parameters.sync_replication_slots=false]
    expected:
      checks: [change_stream]
      anomalies: [missed]
      why: a newly created slot starts at the current WAL position and skips earlier changes
      must: true
  - name: cdc-failover-slot-not-held-back
    title: Without synchronized_standby_slots, a subscriber keeps rows that the failover discards
    drill: cdc-failover-slot
    system: patroni
    settings:
      - postgresql.parameters.synchronized_standby_slots=""
    expected:
      checks: [change_stream]
      anomalies: [phantom, missed]
      why: logical decoding does not wait for synchronous standbys
      must: true
  - name: cdc-origin-ahead
    title: A subscriber whose replication origin is ahead of the new primary skips the first commits after a failover
    drill: cdc-failover-slot
    system: patroni
    settings:
      - postgresql.parameters.synchronized_standby_slots=""
      - sync=off
    expected:
      checks: [change_stream, lost_writes]
      why: >-
        the replication origin holds an LSN on the old timeline, and the new timeline reuses that LSN for other
        commits
      must: true
