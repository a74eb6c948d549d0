# Alerts on what the exporter shows. Their names, causes and delays are in docs/monitoring.md; alerts_test.yml holds
# what each must and must not fire on. Looks are a second apart, so `for` says for how many looks it must hold.
groups:
  - name: outlast
    rules:
      - alert: ReplicationLagHigh
        expr: (outlast_node_lag_seconds > 5 or outlast_node_lag_bytes > 67108864) and on (node) outlast_node_up == 1
        for: 2s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has not replayed what the primary wrote a while ago"
          action: "see whether its replay is paused or its receiver cut off: outlast logs {{ $labels.node }}"
      - alert: NodeUnhealthy
        expr: outlast_node_up == 0
        for: 3s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} does not answer"
          action: "see whether its host is on and its server runs: outlast status"
      - alert: NoPrimary
        expr: outlast_writable_nodes == 0
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: "no node takes writes"
          action: "if this lasts longer than a failover does, look at the manager and its store: outlast status"
      - alert: MoreThanOnePrimary
        expr: outlast_writable_nodes > 1
        for: 2s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes take writes at the same time"
          action: "stop all but the one on the newest timeline; what the others took since is lost"
      - alert: FailoverNotReady
        expr: >-
          outlast_failover_ready_nodes == 0 and on () outlast_writable_nodes > 0
          and on () outlast_failover_candidates > 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: "no standby could take over now"
          action: "see what keeps each from it: outlast doctor"
      - alert: ReplicationSlotGrowing
        expr: >-
          ((outlast_slot_active == 0 and delta(outlast_slot_retained_bytes[6s]) > 0)
          or outlast_slot_retained_bytes > 1073741824) and on (node) outlast_node_writable == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: "the slot {{ $labels.slot }} on {{ $labels.node }} keeps ever more WAL"
          action: "bring its reader back, or drop the slot before the disk is full"
      - alert: DcsWithoutQuorum
        expr: outlast_dcs_quorum == 0
        for: 3s
        labels: {severity: critical}
        annotations:
          summary: "the consensus store does not answer: no failover can happen"
          action: "bring back members until more than half of them answer"
      - alert: RaftLeaderFlapping
        expr: changes(outlast_dcs_term[60s]) >= 3
        labels: {severity: warning}
        annotations:
          summary: "the consensus store has elected leaders again and again within a minute"
          action: "look for a slow disk or network among its members"
