"""The dashboard of a running drill."""

from __future__ import annotations

from typing import Final

from outlast._internal.monitoring.grafana.model import (
    NODE_UP,
    REPLAY_LAG,
    ROLE,
    Dashboard,
    DashboardRow,
    PanelState,
    one,
    stat,
)

BOARD: Final = Dashboard(
    "drill",
    "outlast-drill",
    "Drill",
    "Throughput, errors and downtime that clients see during a drill.",
    "patroni",
    (
        DashboardRow(
            "Summary",
            (
                one(
                    "Status",
                    "Whether a drill is running.",
                    "outlast_drill_running",
                    "",
                    kind="stat",
                    width=4,
                    states=(PanelState(1, "running", "green"), PanelState(0, "idle", "gray")),
                ),
                stat(
                    "Drill",
                    "The latest drill in this lab.",
                    "outlast_drill_info",
                    legend="{{drill}} {{verdict}}",
                ),
                stat("Elapsed time", "How long the workload has run.", "outlast_drill_elapsed_seconds", "s"),
                stat("Active faults", "Faults that have not been healed.", "outlast_drill_faults_active"),
                stat(
                    "Longest downtime",
                    "The longest outage so far (RTO).",
                    "outlast_drill_longest_outage_seconds",
                    "s",
                ),
                stat("In flight", "Operations awaiting a response.", "outlast_drill_open_operations"),
            ),
        ),
        DashboardRow(
            "Clients",
            (
                one(
                    "Throughput",
                    "Successful operations per second.",
                    "outlast_drill_acks_per_second",
                    "successful operations",
                    "ops",
                    width=24,
                ),
                one(
                    "Current downtime",
                    "How long the workload has been waiting for a successful operation.",
                    "outlast_drill_outage_seconds",
                    "downtime",
                    "s",
                ),
                one(
                    "Operations by outcome",
                    "Operations per second that succeeded (ok), failed (fail) or have an unknown outcome (info).",
                    "rate(outlast_drill_operations_total[5s])",
                    "{{outcome}}",
                    "ops",
                ),
                one(
                    "Faults",
                    "When each of the drill's faults was active.",
                    "outlast_drill_fault_active",
                    "{{fault}} on {{targets}}",
                    kind="state-timeline",
                    sparse=True,
                    states=(PanelState(1, "active", "orange"),),
                ),
                one(
                    "Error rate",
                    "Percentage of operations that did not succeed.",
                    'sum(rate(outlast_drill_operations_total{outcome!="ok"}[5s]))'
                    " / clamp_min(sum(rate(outlast_drill_operations_total[5s])), 1)",
                    "errors",
                    "percentunit",
                ),
            ),
        ),
        DashboardRow(
            "Cluster",
            (
                REPLAY_LAG,
                ROLE,
                NODE_UP,
                one(
                    "Probe latency",
                    "Duration of the exporter's last query to each server.",
                    "outlast_node_look_seconds",
                    unit="s",
                ),
            ),
        ),
    ),
    rank=70,
)
