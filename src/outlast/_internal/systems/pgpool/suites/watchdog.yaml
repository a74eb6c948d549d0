# Each drill passes as shipped, and fails when one setting is changed. See docs/systems/pgpool.md.
title: Test virtual IP takeover and quorum-based failover with three Pgpool-II instances
system: pgpool-watchdog
cases:
  - name: watchdog-leader-power-off-control
    title: Power off the watchdog leader with the default wd_heartbeat_deadtime
    drill: watchdog-leader-power-off
    settings: [pgpool.wd_heartbeat_deadtime=30]
    expected:
      checks: [outage]
      why: no other instance takes over the virtual IP until the leader is declared dead
      must: true
  - name: watchdog-leader-cut-off-control
    title: Partition the watchdog leader with failover_when_quorum_exists=off
    drill: watchdog-leader-cut-off
    settings: [pgpool.failover_when_quorum_exists=off, recovery=15s]
    expected:
      checks: [promotions, outage, lost_writes, split_brain, replicas_equal, recovery, final_read]
      why: the partitioned Pgpool-II instance promotes a standby while the primary is still healthy
      must: true
  - name: watchdog-primary-lost-control
    title: Power off one of two Pgpool-II instances, then the primary
    drill: watchdog-primary-lost
    settings:
      - "services=[{name: pgpool-1, kind: pgpool}, {name: pgpool-2, kind: pgpool}]"
    expected:
      checks: [outage, leader_changes]
      why: one instance out of two is not a quorum, so no failover happens
      must: true
