title: A cluster survives the loss of a site, and of the link between two sites
checks:
  - outlast.plugins.postgres.suites.sites:CHECKS
cases:
  - name: zone-lost
    title: One of three zones loses power
    drill: site-lost
    system: three-zones
  - name: site-lost-without-witness
    title: The lost site held two of the three etcd members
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
    title: The link to the only standby is lost under sync=strict
    drill: site-link-lost
    system: two-sites-and-witness
    settings: [sync=strict]
    expected:
      checks: [outage]
      why: commits wait for the standby for as long as the link is down
      must: true
  - name: site-link-lost-monitor
    title: The same link is lost under pg_auto_failover, whose monitor still sees both nodes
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
      why: the monitor finds both nodes healthy, so commits wait until the link is back
      must: true
  - name: site-link-lost-monitor-control
    title: "The same with sync=off: writes go on, and no standby is promoted"
    drill: site-link-lost
    system: pg_auto_failover
    settings:
      - dataset=null
      - ports={}
      - nodes=2
      - services=[]
      - "zones={a: [pg-node-1], b: [pg-node-2], witness: [monitor]}"
      - sync=off
