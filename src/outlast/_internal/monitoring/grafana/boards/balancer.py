"""The balancer dashboard: HAProxy's health checks, sessions and traffic for each server."""

from __future__ import annotations

from typing import Final

from outlast._internal.monitoring.grafana.model import (
    Dashboard,
    DashboardRow,
    PanelState,
    one,
    timeline,
)

BOARD: Final = Dashboard(
    "balancer",
    "outlast-balancer",
    "Balancer",
    "HAProxy health checks, sessions and traffic for each server.",
    "haproxy",
    (
        DashboardRow(
            "Servers",
            (
                timeline(
                    "Server status",
                    "Whether HAProxy routes connections to each server.",
                    'haproxy_server_status{state="UP"}',
                    (PanelState(1, "routed", "green"), PanelState(0, "not routed", "gray")),
                    "{{proxy}} {{server}}",
                ),
                one(
                    "Sessions",
                    "Open sessions on each server.",
                    "haproxy_server_current_sessions",
                    "{{proxy}} {{server}}",
                ),
                one(
                    "New sessions",
                    "Sessions opened per second.",
                    "rate(haproxy_server_sessions_total[10s])",
                    "{{proxy}} {{server}}",
                    "cps",
                ),
                one(
                    "Failed checks",
                    "Failed health checks per second.",
                    "rate(haproxy_server_check_failures_total[10s])",
                    "{{proxy}} {{server}}",
                    "cps",
                ),
            ),
        ),
        DashboardRow(
            "Traffic",
            (
                one(
                    "Bytes to clients",
                    "Bytes sent to clients per second.",
                    "rate(haproxy_server_bytes_out_total[10s])",
                    "{{proxy}} {{server}}",
                    "Bps",
                ),
                one(
                    "Bytes to servers",
                    "Bytes sent to servers per second.",
                    "rate(haproxy_server_bytes_in_total[10s])",
                    "{{proxy}} {{server}}",
                    "Bps",
                ),
                one(
                    "Connection errors",
                    "Failed connection attempts per second.",
                    "rate(haproxy_server_connection_errors_total[10s])",
                    "{{proxy}} {{server}}",
                    "cps",
                ),
                one(
                    "Writable nodes",
                    "Number of nodes that accept writes.",
                    "outlast_writable_nodes",
                    "writable",
                ),
            ),
        ),
    ),
    rank=40,
)
