# Known defects of real systems, each to be found, each with a control that must be clean.
# What is known of each, and what closes it, stands in docs/track-record.md. Each case and each drill is of one
# system; `--system` leaves out the others.
title: Known defects of real systems are found, and what closes them is seen to
own_systems: true
cases:
  - name: async-partition
    title: "Asynchronous replication: a primary that is cut off acknowledges writes that are lost"
    drill: primary-partition
    system: patroni
    settings: [profile=fast, sync=off, duration=40s]
    expected:
      checks: [lost_writes, split_brain]
      why: asynchronous replication loses what a cut-off primary took
      must: true
  - name: async-partition-control
    title: The same with sync=strict loses nothing
    drill: primary-partition
    system: patroni
    settings: [profile=fast, sync=strict, duration=40s]
  - name: patroni-without-watchdog
    title: "Patroni alone is killed and nothing stops its PostgreSQL: two writers"
    drill: manager-kill
    system: patroni
    settings: [profile=fast, sync=off, watchdog=off, duration=40s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: without a watchdog two nodes take writes
      must: true
  - name: patroni-without-watchdog-control
    title: "The same with a watchdog and sync=on: one writer, nothing lost"
    drill: manager-kill
    system: patroni
    settings: [profile=fast, sync=on, watchdog=on, duration=40s]
  - name: quorum-orphan-control
    title: "Quorum commit with a watchdog: a primary without its Patroni is reset, and nothing is lost"
    drill: quorum-orphan
    system: patroni
    settings: [watchdog=on]
  - name: quorum-switchover-control
    title: "A switchover with sync=on needs no votes, so standbys that cannot reach each other do not stop it"
    drill: quorum-switchover
    system: patroni
    settings: [sync=on]
  - name: quorum-stale-standby-control
    title: "With sync=on a standby that has fallen behind is not promoted"
    drill: quorum-stale-standby
    system: patroni
    settings: [sync=on]
  - name: patroni-no-lag-allowed
    title: "Patroni with maximum_lag_on_failover 0: nobody leads after a primary whose last WAL nobody confirmed"
    drill: unconfirmed-wal
    system: patroni
    settings: [profile=fast, sync=strict, patroni.maximum_lag_on_failover=0]
    expected:
      checks: [outage, leader_changes, replicas_equal, recovery]
      why: every standby lags behind the position that the dead primary published, and none may lead
      must: true
  - name: long-fork
    title: A primary and its standbys show two writes in opposite orders
    drill: long-fork
    system: patroni
    settings: [profile=fast]
    expected:
      checks: [long_fork, rw_register]
      anomalies: [long-fork, G-nonadjacent, G-nonadjacent-realtime, G-single-realtime]
      why: reads at primary and standbys may disagree on the order of two writes
      must: true
  - name: lone-member-power-loss-control
    title: "The same with an etcd that has the fix, such as Debian's 3.4.23: nothing lost"
    drill: lone-member-power-loss
    system: etcd
    settings: [etcd=machine]
  - name: pgpool-two-primaries
    title: "Pgpool-II with a command that only promotes: a stopped primary wakes up as a second one"
    drill: frozen-primary
    system: pgpool
    settings: [profile=fast, pgpool.failover_command=promote-only, sync=off, recovery=15s, duration=25s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin, recovery, final_read]
      why: nobody stops the old primary
      must: true
  - name: pgpool-two-primaries-control
    title: "The same with a command that fences first: one primary"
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
      why: the check waits for the dead primary without a time-out, and holds a lock that the failover needs
      must: true
  - name: pgpool-unfenced-primary
    title: "Pgpool-II without a lease: a primary that it cannot reach goes on beside the new one"
    drill: balancer-loses-primary
    system: pgpool
    settings: [pgpool.primary_lease=0, recovery=15s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin, recovery]
      why: a failover command cannot stop a server that it cannot reach
      must: true
  - name: repmgr-cut-off-primary
    title: "repmgr by default: a primary that is cut off goes on beside the new one"
    drill: primary-partition
    system: repmgr
    settings: [profile=fast, sync=off, duration=40s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: repmgrd does not stop a primary that has lost its standbys
      must: true
  - name: repmgr-cut-off-primary-control
    title: "The same with fencing and sync=on: one writer, nothing lost"
    drill: primary-partition
    system: repmgr
    settings: [profile=fast, sync=on, repmgr.child_nodes_disconnect_command=fence, duration=40s]
  - name: repmgr-ignores-witness
    title: "repmgr by default: a standby is promoted although the witness still sees the primary"
    drill: witness-sees-primary
    system: repmgr-witness
    settings: [repmgr.primary_visibility_consensus=off]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: without primary_visibility_consensus the witness only makes up the majority
      must: true
  - name: repmgr-lone-standby
    title: "repmgr without a witness or locations: the only standby is cut off, and promotes itself"
    drill: standby-cut-off
    system: repmgr
    settings: [nodes=2]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: a standby without siblings wins its election by default
      must: true
  - name: repmgr-lone-standby-of-three
    title: "The same with three nodes: since repmgr 4.0.6 a minority elects nobody"
    drill: standby-cut-off
    system: repmgr
    settings: [nodes=3]
  - name: repmgr-location-lost
    title: "The price of locations: when the primary's whole location is lost, no standby takes over"
    drill: standby-cut-off
    system: repmgr
    settings:
      - "timeline.0={at: 3s, fault: host_power_off, on: primary, heal: 30s}"
    expected:
      checks: [outage]
      why: repmgrd takes the loss of a location for a network split
      must: true
  - name: repmgr-old-primary-boots
    title: "repmgr with fencing: a former primary that boots takes writes again, and is not fenced"
    drill: old-primary-boots
    system: repmgr
    settings: [sync=off]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: repmgrd fences only when a standby leaves, and none has since it started
      must: true
  - name: pg-auto-failover-cut-off-primary
    title: "pg_auto_failover with its default time-outs: a primary that is cut off never gives up"
    drill: primary-partition
    system: pg_auto_failover
    settings: [dataset=null, sync=off, duration=40s]
    expected:
      checks: [lost_writes, split_brain, replicas_equal, outage, experiment, rejoin]
      why: its keeper hangs in the kernel's time-outs and acknowledges writes that are lost
      must: true
  - name: pg-auto-failover-cut-off-primary-control
    title: "The same with time-outs that let its keeper notice, and sync=on: nothing lost, one writer"
    drill: primary-partition
    system: pg_auto_failover
    settings: [dataset=null, profile=fast, sync=on, duration=40s]
