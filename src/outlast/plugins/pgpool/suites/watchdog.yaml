# Each drill passes, and fails with one setting changed. See docs/pgpool.md.
title: Three Pgpool-II keep their virtual address and fail over only with a quorum
system: pgpool-watchdog
cases:
  - name: watchdog-leader-power-off-control
    title: The same with Pgpool-II's default wd_heartbeat_deadtime
    drill: watchdog-leader-power-off
    settings: [pgpool.wd_heartbeat_deadtime=30]
    expected:
      checks: [outage]
      why: nobody takes the address while its holder is not known to be dead
      must: true
  - name: watchdog-leader-cut-off-control
    title: The same with failover_when_quorum_exists off
    drill: watchdog-leader-cut-off
    settings: [pgpool.failover_when_quorum_exists=off, recovery=15s]
    expected:
      checks: [promotions, outage, lost_writes, split_brain, replicas_equal, recovery, final_read]
      why: the balancer that is cut off promotes a standby beside a healthy primary
      must: true
  - name: watchdog-primary-lost-control
    title: The same with two balancers
    drill: watchdog-primary-lost
    settings:
      - "services=[{name: pgpool-1, kind: pgpool}, {name: pgpool-2, kind: pgpool}]"
    expected:
      checks: [outage, leader_changes]
      why: one of two is no quorum, so nobody fails over
      must: true
