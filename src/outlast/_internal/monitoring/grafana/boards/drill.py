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
                    'outlast_drill_info{verdict!~"pass|"} * 0 or outlast_drill_info',
                    legend="{{drill}} {{verdict}}",
                    red_below=1,
                ),
                stat("Elapsed time", "How long the workload has run.", "outlast_drill_elapsed_seconds", "s"),
                stat(
                    "Active faults",
                    "Faults that have not been healed.",
                    "outlast_drill_faults_active",
                    red_from=1,
                ),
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
                    "Successful operations per second, including reads.",
                    "outlast_drill_acks_per_second",
                    "successful operations",
                    "ops",
                    width=24,
                ),
                one(
                    "Current downtime",
                    "How long the current outage has lasted for the clients.",
                    "outlast_drill_outage_seconds",
                    "downtime",
                    "s",
                    red_from=1,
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
                    "When a fault was active on each target.",
                    "max by (targets) (outlast_drill_fault_active)",
                    "{{targets}}",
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
                    red_from=0.01,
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
