# Alerting rules for the metrics of Outlast's exporter. They are described in docs/guides/monitoring.md and tested in
# alerts_test.yml. The scrape interval is 1 s, so `for: 3s` covers about three samples.
groups:
  - name: outlast
    rules:
      - alert: ReplicationLagHigh
        expr: (outlast_node_lag_seconds > 5 or outlast_node_lag_bytes > 67108864) and on (node) outlast_node_up == 1
        for: 2s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is lagging behind the primary"
          action: "check whether WAL replay is paused or the WAL receiver is disconnected: outlast logs {{ $labels.node }}"
      - alert: NodeUnhealthy
        expr: outlast_node_up == 0
        for: 3s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} is unreachable"
          action: "check that the host is powered on and PostgreSQL is running: outlast status"
      - alert: NoPrimary
        # A failed scrape must not resolve the alert.
        expr: last_over_time(outlast_writable_nodes[1m]) == 0
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: "the cluster has no writable primary"
          action: "if this lasts longer than a normal failover, check the cluster manager and the consensus store: outlast status"
      - alert: MoreThanOnePrimary
        expr: sum(outlast_node_primary) > 1
        for: 2s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes are primaries at the same time (split brain)"
          action: "stop every primary except the one on the newest timeline; writes that the others accepted after the split will be lost"
      - alert: FailoverNotReady
        expr: >-
          outlast_failover_ready_nodes == 0 and on () sum(outlast_node_primary) > 0
          and on () outlast_failover_candidates > 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: "no standby is ready for failover"
          action: "find out why each standby cannot be promoted: outlast doctor"
      - alert: ReplicationSlotGrowing
        expr: >-
          ((outlast_slot_active == 0 and delta(outlast_slot_retained_bytes[6s]) > 0)
          or outlast_slot_retained_bytes > 1073741824) and on (node) outlast_node_primary == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: "replication slot {{ $labels.slot }} on {{ $labels.node }} is retaining a growing amount of WAL"
          action: "reconnect the slot's consumer, or drop the slot before the disk fills up"
      - alert: DcsWithoutQuorum
        expr: outlast_dcs_quorum == 0
        for: 3s
        labels: {severity: critical}
        annotations:
          summary: "the consensus store has no quorum, so failover is not possible"
          action: "restart the failed members until a majority is reachable"
      - alert: RaftLeaderFlapping
        expr: changes(outlast_dcs_term[60s]) >= 3
        labels: {severity: warning}
        annotations:
          summary: "the consensus store has had at least three elections in the last minute"
          action: "check the members for slow disks or network latency"
