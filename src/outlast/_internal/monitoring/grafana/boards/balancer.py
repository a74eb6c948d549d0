"""The balancer dashboard: HAProxy's health checks, sessions and traffic for each server."""

from __future__ import annotations

from typing import Final

from outlast._internal.monitoring.grafana.model import (
    SUMMARY,
    WRITES,
    Dashboard,
    DashboardPanel,
    DashboardRow,
    PanelState,
    one,
    side_by_side,
    timeline,
)


def _routing(pool: str) -> DashboardPanel:
    return timeline(
        f"{pool.capitalize()} pool",
        f"The servers to which HAProxy routes {pool}s.",
        f'max by (server) (haproxy_server_status{{state="UP", proxy="{pool}"}})',
        (PanelState(1, "routed", "green"), PanelState(0, "not routed", "gray")),
        "{{server}}",
    )


_POOLS: Final = timeline(
    "Pools",
    "Whether each pool has a server. A gap means that HAProxy was down.",
    'max by (proxy) (haproxy_server_status{state="UP"})',
    (PanelState(1, "has a server", "green"), PanelState(0, "no server", "red")),
    "{{proxy}}",
)

BOARD: Final = Dashboard(
    "balancer",
    "outlast-balancer",
    "Balancer",
    "HAProxy health checks, sessions and traffic for each server.",
    "haproxy",
    (
        DashboardRow("Summary", SUMMARY),
        DashboardRow("Routing", (WRITES, _POOLS, _routing("write"), _routing("read"))),
        DashboardRow(
            "Servers",
            side_by_side(
                one(
                    "Sessions",
                    "Open sessions on each server.",
                    "sum by (server) (haproxy_server_current_sessions)",
                    "{{server}}",
                ),
                one(
                    "New sessions",
                    "Sessions opened per second.",
                    "sum by (server) (rate(haproxy_server_sessions_total[10s]))",
                    "{{server}}",
                    "cps",
                ),
                one(
                    "Failed checks",
                    "Failed health checks per second.",
                    "sum by (server) (rate(haproxy_server_check_failures_total[10s]) >= 0)",  # without NaN
                    "{{server}}",
                    "cps",
                ),
            ),
        ),
        DashboardRow(
            "Traffic",
            side_by_side(
                one(
                    "Bytes to clients",
                    "Bytes sent to clients per second.",
                    "sum by (server) (rate(haproxy_server_bytes_out_total[10s]))",
                    "{{server}}",
                    "Bps",
                ),
                one(
                    "Bytes to servers",
                    "Bytes sent to servers per second.",
                    "sum by (server) (rate(haproxy_server_bytes_in_total[10s]))",
                    "{{server}}",
                    "Bps",
                ),
                one(
                    "Connection errors",
                    "Failed connection attempts per second.",
                    "sum by (server) (rate(haproxy_server_connection_errors_total[10s]))",
                    "{{server}}",
                    "cps",
                    red_from=0.1,
                ),
            ),
        ),
    ),
    rank=40,
)
