title: Test site failures and network partitions between sites
checks:
  - outlast._internal.postgres.suites.sites:CHECKS
cases:
  - name: zone-lost
    title: One of three zones loses power
    drill: site-lost
    system: three-zones
  - name: site-lost-without-witness
    title: The failed site hosts two of the three etcd members
    drill: site-lost
    system: two-sites-and-witness
    settings:
      - "zones={a: [pg-node-1, etcd-node-1, etcd-node-3], b: [pg-node-2, etcd-node-2]}"
      - "links={a-b: {delay: 5ms}}"
    expected:
      checks: [outage, leader_changes]
      why: the surviving site has no etcd quorum
      must: true
  - name: site-link-lost-strict
    title: With sync=strict, the link to the only standby fails
    drill: site-link-lost
    system: two-sites-and-witness
    settings: [sync=strict]
    expected:
      checks: [outage]
      why: commits wait for the standby for as long as the link is down
      must: true
  - name: site-link-lost-monitor
    title: With pg_auto_failover, the link between two sites fails while the monitor can reach both nodes
    drill: site-link-lost
    system: pg_auto_failover
    settings:
      - dataset=null
      - ports={}
      - nodes=2
      - services=[]
      - "zones={a: [pg-node-1], b: [pg-node-2], witness: [monitor]}"
    expected:
      checks: [outage]
      why: the monitor considers both nodes healthy, so commits wait until the link is restored
      must: true
  - name: site-link-lost-monitor-control
    title: With pg_auto_failover and sync=off, writes continue without a failover when the link between sites fails
    drill: site-link-lost
    system: pg_auto_failover
    settings:
      - dataset=null
      - ports={}
      - nodes=2
      - services=[]
      - "zones={a: [pg-node-1], b: [pg-node-2], witness: [monitor]}"
      - sync=off
