# Unit tests of alerts.yml, for `promtool test rules`: each alert fires on its cause, and not on similar harmless conditions.
rule_files: [alerts.yml]
evaluation_interval: 1s
tests:
  - name: a healthy cluster, with some load and a switchover, fires nothing
    interval: 1s
    input_series:
      - {series: 'outlast_node_up{node="a"}', values: "1x120"}
      - {series: 'outlast_node_up{node="b"}', values: "1x120"}
      - {series: 'outlast_node_primary{node="a"}', values: "1x40 0x80"}
      - {series: 'outlast_node_primary{node="b"}', values: "0x42 1x78"}
      - {series: 'outlast_node_lag_seconds{node="b"}', values: "0+0.1x20 0x100"}
      - {series: 'outlast_node_lag_bytes{node="b"}', values: "0+100000x20 0x100"}
      - {series: 'outlast_writable_nodes', values: "1x40 0x2 1x80"}
      - {series: 'outlast_failover_ready_nodes', values: "1x40 0x3 1x80"}
      - {series: 'outlast_failover_candidates', values: "2x120"}
      - {series: 'outlast_slot_active{node="a",slot="b"}', values: "1x120"}
      - {series: 'outlast_slot_retained_bytes{node="a",slot="b"}', values: "0+1000x120"}
      - {series: 'outlast_slot_active{node="b",slot="a"}', values: "0x42 1x80"}
      - {series: 'outlast_slot_retained_bytes{node="b",slot="a"}', values: "0+1000x42 0x80"}
      - {series: 'outlast_dcs_quorum', values: "1x120"}
      - {series: 'outlast_dcs_term', values: "2x60 3x60"}
    alert_rule_test: &quiet
      - {eval_time: 30s, alertname: ReplicationLagHigh}
      - {eval_time: 100s, alertname: ReplicationLagHigh}
      - {eval_time: 45s, alertname: NodeUnhealthy}
      - {eval_time: 43s, alertname: NoPrimary}
      - {eval_time: 45s, alertname: MoreThanOnePrimary}
      - {eval_time: 44s, alertname: FailoverNotReady}
      - {eval_time: 41s, alertname: ReplicationSlotGrowing}
      - {eval_time: 100s, alertname: ReplicationSlotGrowing}
      - {eval_time: 100s, alertname: DcsWithoutQuorum}
      - {eval_time: 100s, alertname: RaftLeaderFlapping}

  - name: a standby that falls behind by time, and by bytes
    interval: 1s
    input_series:
      - {series: 'outlast_node_up{node="b"}', values: "1x60"}
      - {series: 'outlast_node_lag_seconds{node="b"}', values: "0x10 1+1x50"}
      - {series: 'outlast_node_lag_bytes{node="b"}', values: "0x60"}
      - {series: 'outlast_node_up{node="c"}', values: "1x60"}
      - {series: 'outlast_node_lag_seconds{node="c"}', values: "0x60"}
      - {series: 'outlast_node_lag_bytes{node="c"}', values: "0x10 70000000x50"}
    alert_rule_test:
      - {eval_time: 10s, alertname: ReplicationLagHigh}
      - eval_time: 20s
        alertname: ReplicationLagHigh
        exp_alerts:
          - exp_labels: {severity: warning, node: b}
            exp_annotations: &lag_b
              summary: "b is lagging behind the primary"
              action: "check whether WAL replay is paused or the WAL receiver is disconnected: outlast logs b"
          - exp_labels: {severity: warning, node: c}
            exp_annotations:
              summary: "c is lagging behind the primary"
              action: "check whether WAL replay is paused or the WAL receiver is disconnected: outlast logs c"

  - name: a standby that is away is unhealthy, and not also late
    interval: 1s
    input_series:
      - {series: 'outlast_node_up{node="b"}', values: "1x10 0x50"}
      - {series: 'outlast_node_lag_seconds{node="b"}', values: "0x10 1+1x50"}
      - {series: 'outlast_node_lag_bytes{node="b"}', values: "0+9000000x60"}
    alert_rule_test:
      - {eval_time: 12s, alertname: NodeUnhealthy}
      - {eval_time: 40s, alertname: ReplicationLagHigh}
      - eval_time: 15s
        alertname: NodeUnhealthy
        exp_alerts:
          - exp_labels: {severity: critical, node: b}
            exp_annotations:
              summary: "b is unreachable"
              action: "check that the host is powered on and PostgreSQL is running: outlast status"

  - name: the cluster has no writable primary for longer than a switchover lasts, and one scrape fails
    interval: 1s
    input_series:
      - {series: 'outlast_writable_nodes', values: "1x10 0x3 stale 0x15 1x20"}
    alert_rule_test:
      - {eval_time: 14s, alertname: NoPrimary}
      - {eval_time: 45s, alertname: NoPrimary}
      - eval_time: 17s
        alertname: NoPrimary
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "the cluster has no writable primary"
              action: "if this lasts longer than a normal failover, check the cluster manager and the consensus store: outlast status"

  - name: two nodes are primaries, writable or not
    interval: 1s
    input_series:
      - {series: 'outlast_node_primary{node="a"}', values: "1x42"}
      - {series: 'outlast_node_primary{node="b"}', values: "0x10 1x10 0x20"}
    alert_rule_test:
      - {eval_time: 10s, alertname: MoreThanOnePrimary}
      - {eval_time: 30s, alertname: MoreThanOnePrimary}
      - eval_time: 14s
        alertname: MoreThanOnePrimary
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "2 nodes are primaries at the same time (split brain)"
              action: "stop every primary except the one on the newest timeline; writes that the others accepted after the split will be lost"

  - name: no standby could take over; a cluster of one has none to lose
    interval: 1s
    input_series:
      - {series: 'outlast_node_primary{node="a"}', values: "1x40"}
      - {series: 'outlast_failover_ready_nodes', values: "2x10 0x30"}
      - {series: 'outlast_failover_candidates', values: "3x20 1x20"}
    alert_rule_test:
      - {eval_time: 12s, alertname: FailoverNotReady}
      - {eval_time: 30s, alertname: FailoverNotReady}
      - eval_time: 18s
        alertname: FailoverNotReady
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "no standby is ready for failover"
              action: "find out why each standby cannot be promoted: outlast doctor"

  - name: while there is no primary, that is the alert, and not that nobody could take over
    interval: 1s
    input_series:
      - {series: 'outlast_node_primary{node="a"}', values: "0x40"}
      - {series: 'outlast_failover_ready_nodes', values: "0x40"}
      - {series: 'outlast_failover_candidates', values: "3x40"}
    alert_rule_test:
      - {eval_time: 30s, alertname: FailoverNotReady}

  - name: a slot without a reader that keeps ever more; one that keeps the same stays quiet, and so does a standby's
    interval: 1s
    input_series:
      - {series: 'outlast_node_primary{node="a"}', values: "1x60"}
      - {series: 'outlast_node_primary{node="b"}', values: "0x60"}
      - {series: 'outlast_slot_active{node="a",slot="gone"}', values: "1x10 0x50"}
      - {series: 'outlast_slot_retained_bytes{node="a",slot="gone"}', values: "0x10 0+1000x50"}
      - {series: 'outlast_slot_active{node="a",slot="idle"}', values: "0x60"}
      - {series: 'outlast_slot_retained_bytes{node="a",slot="idle"}', values: "5000x60"}
      - {series: 'outlast_slot_active{node="b",slot="copy"}', values: "0x60"}
      - {series: 'outlast_slot_retained_bytes{node="b",slot="copy"}', values: "0+1000x60"}
    alert_rule_test:
      - {eval_time: 12s, alertname: ReplicationSlotGrowing}
      - eval_time: 20s
        alertname: ReplicationSlotGrowing
        exp_alerts:
          - exp_labels: {severity: warning, node: a, slot: gone}
            exp_annotations:
              summary: "replication slot gone on a is retaining a growing amount of WAL"
              action: "reconnect the slot's consumer, or drop the slot before the disk fills up"

  - name: the consensus store lost its majority
    interval: 1s
    input_series:
      - {series: 'outlast_dcs_quorum', values: "1x10 0x30"}
    alert_rule_test:
      - {eval_time: 12s, alertname: DcsWithoutQuorum}
      - eval_time: 15s
        alertname: DcsWithoutQuorum
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "the consensus store has no quorum, so failover is not possible"
              action: "restart the failed members until a majority is reachable"

  - name: three elections within a minute flap; three within ten minutes do not
    interval: 1s
    input_series:
      - {series: 'outlast_dcs_term', values: "2x20 3x10 4x10 5x30"}
    alert_rule_test:
      - {eval_time: 35s, alertname: RaftLeaderFlapping}
      - eval_time: 45s
        alertname: RaftLeaderFlapping
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: &flapping
              summary: "the consensus store has had at least three elections in the last minute"
              action: "check the members for slow disks or network latency"
  - name: rare elections are ordinary
    interval: 1s
    input_series:
      - {series: 'outlast_dcs_term', values: "2x200 3x200 4x200 5x200"}
    alert_rule_test:
      - {eval_time: 700s, alertname: RaftLeaderFlapping}
