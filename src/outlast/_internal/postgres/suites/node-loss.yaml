title: Node crashes, power failures, switchovers and failover priorities
system: patroni
