# Known failure modes of real systems. Outlast must detect each one, and its control run must pass. The details and
# fixes are in docs/concepts/track-record.md. Each case and drill applies to one system; `--system` skips the others.
title: Reproduce known failures of real systems and verify their fixes
own_systems: true
cases:
  - name: async-partition
    title: "Asynchronous replication: a partitioned primary commits writes that are later lost"
    drill: primary-partition
    system: patroni
    settings: [profile=fast, sync=off, duration=40s]
    expected:
      checks: [lost_writes, split_brain]
      why: with asynchronous replication, writes committed on a partitioned primary are lost
      must: true
  - name: async-partition-control
    title: With sync=strict, partitioning the primary loses no data
    drill: primary-partition
    system: patroni
    settings: [profile=fast, sync=strict, duration=40s]
  - name: patroni-without-watchdog
    title: "Patroni without a watchdog: killing Patroni leaves PostgreSQL running and causes split brain"
    drill: manager-kill
    system: patroni
    settings: [profile=fast, sync=off, watchdog=off, duration=40s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: without a watchdog, two nodes accept writes
      must: true
  - name: patroni-without-watchdog-control
    title: With a watchdog and sync=on, killing Patroni causes no split brain or data loss
    drill: manager-kill
    system: patroni
    settings: [profile=fast, sync=on, watchdog=on, duration=40s]
  - name: quorum-orphan-control
    title: "Quorum commit with a watchdog: the primary is reset when its Patroni dies, and no data is lost"
    drill: quorum-orphan
    system: patroni
    settings: [watchdog=on]
  - name: quorum-switchover-control
    title: With sync=on, a switchover succeeds even if the standbys cannot reach each other
    drill: quorum-switchover
    system: patroni
    settings: [sync=on]
  - name: quorum-stale-standby-control
    title: With sync=on, a lagging standby is not promoted
    drill: quorum-stale-standby
    system: patroni
    settings: [sync=on]
  - name: patroni-no-lag-allowed
    title: "Patroni with maximum_lag_on_failover=0: no standby is promoted if the primary dies with unreplicated WAL"
    drill: unconfirmed-wal
    system: patroni
    settings: [profile=fast, sync=strict, patroni.maximum_lag_on_failover=0]
    expected:
      checks: [outage, leader_changes, replicas_equal, recovery]
      why: every standby is behind the last WAL position that the primary published, so none is eligible for promotion
      must: true
  - name: long-fork
    title: Reads on the primary and its standbys see two writes in opposite orders
    drill: long-fork
    system: patroni
    settings: [profile=fast]
    expected:
      checks: [long_fork, rw_register]
      anomalies: [long-fork, G-nonadjacent, G-nonadjacent-realtime, G-single-realtime]
      why: reads on the primary and on standbys can disagree on the order of two writes
      must: true
  - name: lone-member-power-loss-control
    title: With a patched etcd, such as Debian's 3.4.23, a single member loses no data on power loss
    drill: lone-member-power-loss
    system: etcd
    settings: [etcd=machine]
  - name: pgpool-two-primaries
    title: "Pgpool-II without fencing: a frozen primary resumes after the failover and causes split brain"
    drill: frozen-primary
    system: pgpool
    settings: [profile=fast, pgpool.failover_command=promote-only, sync=off, recovery=15s, duration=25s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin, recovery, final_read]
      why: the failover command does not stop the old primary
      must: true
  - name: pgpool-two-primaries-control
    title: "Pgpool-II with fencing: a frozen primary does not cause split brain"
    drill: frozen-primary
    system: pgpool
    settings: [profile=fast, duration=25s]
  - name: pgpool-stalled-failover
    title: Pgpool-II never finishes a failover when the primary dies during a replication check
    drill: hang-then-power-off
    system: pgpool
    settings: [pgpool.sr_check_period=1]
    expected:
      checks: [outage, recovery]
      why: the replication check waits for the dead primary without a timeout, and holds a lock that the failover needs
      must: true
  - name: pgpool-unfenced-primary
    title: "Pgpool-II without a primary lease: an unreachable primary keeps accepting writes after the failover"
    drill: balancer-loses-primary
    system: pgpool
    settings: [pgpool.primary_lease=0, recovery=15s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin, recovery]
      why: a failover command cannot stop a server that it cannot reach
      must: true
  - name: repmgr-cut-off-primary
    title: "repmgr with default settings: a partitioned primary keeps accepting writes after the failover"
    drill: primary-partition
    system: repmgr
    settings: [profile=fast, sync=off, duration=40s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: repmgrd does not stop a primary that has lost its standbys
      must: true
  - name: repmgr-cut-off-primary-control
    title: "repmgr with fencing and sync=on: partitioning the primary causes no split brain or data loss"
    drill: primary-partition
    system: repmgr
    settings: [profile=fast, sync=on, repmgr.child_nodes_disconnect_command=fence, duration=40s]
  - name: repmgr-ignores-witness
    title: "repmgr with default settings: a standby is promoted although the witness can still reach the primary"
    drill: witness-sees-primary
    system: repmgr-witness
    settings: [repmgr.primary_visibility_consensus=off]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: without primary_visibility_consensus, the witness only counts towards the majority
      must: true
  - name: repmgr-lone-standby
    title: "repmgr without a witness or locations: the only standby promotes itself when it is partitioned"
    drill: standby-cut-off
    system: repmgr
    settings: [nodes=2]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: by default, the only standby always wins the election
      must: true
  - name: repmgr-lone-standby-of-three
    title: "repmgr 4.0.6 or later with three nodes: a partitioned standby does not promote itself"
    drill: standby-cut-off
    system: repmgr
    settings: [nodes=3]
  - name: repmgr-location-lost
    title: "repmgr with locations: no standby is promoted when the primary's entire location fails"
    drill: standby-cut-off
    system: repmgr
    settings:
      - "timeline.0={at: 3s, fault: host_power_off, on: primary, heal: 30s}"
    expected:
      checks: [outage]
      why: repmgrd treats the loss of a location as a network split
      must: true
  - name: repmgr-old-primary-boots
    title: "repmgr with fencing: a former primary accepts writes again after a reboot"
    drill: old-primary-boots
    system: repmgr
    settings: [sync=off]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: repmgrd fences a primary only when a standby disconnects, and no standby has connected since the reboot
      must: true
  - name: failover-from-wait-primary-control
    title: "pg_auto_failover with sync=strict: losing both standbys and then the primary loses no data"
    drill: failover-from-wait-primary
    system: pg_auto_failover
    settings: [sync=strict]
  - name: pg-auto-failover-cut-off-primary
    title: "pg_auto_failover with default timeouts: a partitioned primary does not demote itself"
    drill: primary-partition
    system: pg_auto_failover
    settings: [dataset=null, sync=off, duration=40s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: the keeper blocks until the TCP timeout, while the old primary commits writes that are later lost
      must: true
  - name: pg-auto-failover-cut-off-primary-control
    title: "pg_auto_failover with short timeouts and sync=on: partitioning the primary causes no split brain or data loss"
    drill: primary-partition
    system: pg_auto_failover
    settings: [dataset=null, profile=fast, sync=on, duration=40s]
