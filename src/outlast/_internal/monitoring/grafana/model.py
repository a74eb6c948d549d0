"""The building blocks of a dashboard: rows, panels and PromQL queries."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Literal

Kind = Literal["timeseries", "stat", "table", "state-timeline"]


@dataclass(frozen=True, slots=True)
class Query:
    """A PromQL query. ``legend`` is Grafana's template for the name of each series."""

    expr: str
    legend: str = ""


@dataclass(frozen=True, slots=True)
class PanelState:
    """The label and colour with which a panel displays one value of a metric."""

    value: int
    text: str
    color: Literal["green", "red", "blue", "orange", "gray", "purple"]


UP_DOWN: Final = (PanelState(1, "up", "green"), PanelState(0, "down", "red"))
LEADER_FOLLOWER: Final = (PanelState(1, "leader", "blue"), PanelState(0, "follower", "gray"))

PRIMARY_CHANGES: Final = Query(
    "outlast_writable_node_info and on () "
    "(outlast_primary_changes_total > outlast_primary_changes_total offset $__interval)",
    "{{node}} became primary",
)
"""The annotation query for failovers and switchovers.

It marks each query step in which the primary changed, whichever step Grafana uses.
"""


@dataclass(frozen=True, slots=True)
class DashboardPanel:
    """A panel of a dashboard.

    Attributes:
        unit: Grafana's name for the unit.
        width: The width in columns, out of 24.
        sparse: Whether the panel may be empty on a healthy, idle cluster.
        states: The labels and colours with which particular values are displayed.
        shows_name: Whether a stat panel shows the name of its series instead of the value.
    """

    title: str
    about: str
    queries: tuple[Query, ...]
    unit: str = "short"
    kind: Kind = "timeseries"
    width: int = 12
    sparse: bool = False
    states: tuple[PanelState, ...] = ()
    shows_name: bool = False


@dataclass(frozen=True, slots=True)
class DashboardRow:
    """A titled row of panels."""

    title: str
    panels: tuple[DashboardPanel, ...]


@dataclass(frozen=True, slots=True)
class Dashboard:
    """The definition of a dashboard, from which Grafana's JSON is generated.

    Attributes:
        file: The name under which a plugin registers the dashboard. The JSON is in that plugin's
            ``dashboards/FILE.json``.
        system: The system or service that the dashboard is mainly for.
        faults: Whether faults are shown as annotations.
        rank: The sort key. Dashboards with a lower rank are listed first.
        failovers: The annotation query that marks failovers and switchovers. Its legend is the annotation's
            title.
    """

    file: str
    uid: str
    title: str
    about: str
    system: str
    rows: tuple[DashboardRow, ...]
    faults: bool = True
    rank: int = 100
    failovers: Query = PRIMARY_CHANGES

    def panels(self) -> tuple[DashboardPanel, ...]:
        """Return all panels in order."""
        return tuple(panel for row in self.rows for panel in row.panels)


def one(
    title: str, about: str, expr: str, legend: str = "{{node}}", unit: str = "short", **more: object
) -> DashboardPanel:
    """Return a panel with a single query."""
    return DashboardPanel(title, about, (Query(expr, legend),), unit, **more)  # type: ignore[arg-type]


def stat(title: str, about: str, expr: str, unit: str = "short", legend: str = "") -> DashboardPanel:
    """Return a small panel that shows the current value. If ``legend`` is set, it shows the series name instead."""
    return DashboardPanel(title, about, (Query(expr, legend),), unit, "stat", 4, shows_name=bool(legend))


def timeline(
    title: str, about: str, expr: str, states: tuple[PanelState, ...] = UP_DOWN, legend: str = "{{node}}"
) -> DashboardPanel:
    """Return a panel with one bar for each series, coloured by its state."""
    return DashboardPanel(title, about, (Query(expr, legend),), kind="state-timeline", states=states)


def state_labels(title: str, about: str, expr: str) -> DashboardPanel:
    """Return a state timeline panel for a metric that reports each node's state in a ``state`` label."""
    return timeline(title, about, expr, (PanelState(1, "in this state", "blue"),), "{{node}}: {{state}}")


SUMMARY: Final = (
    stat("Writable nodes", "Should be exactly 1.", "outlast_writable_nodes"),
    stat("Primary", "The current or most recent primary.", "outlast_writable_node_info", legend="{{node}}"),
    stat("Nodes up", "Servers that responded to the last probe.", "sum(outlast_node_up)"),
    stat("Ready for failover", "Standbys that can be promoted now.", "outlast_failover_ready_nodes"),
    stat("Primary changes", "Failovers and switchovers so far.", "outlast_primary_changes_total"),
    stat("Alerts", "Alerts that are firing now.", 'count(ALERTS{alertstate="firing"}) or vector(0)'),
)
"""The summary row that several PostgreSQL dashboards begin with."""

NODE_UP: Final = timeline("Availability", "Whether each server responds to probes.", "outlast_node_up")
ROLE: Final = timeline(
    "Role",
    "The role of each node. A gap means that the node was unreachable.",
    "outlast_node_writable",
    (PanelState(1, "primary", "blue"), PanelState(0, "standby", "gray")),
)
QUORUM: Final = timeline(
    "Quorum",
    "Whether a majority of the members is available to serve reads.",
    "outlast_dcs_quorum",
    (PanelState(1, "quorum", "green"), PanelState(0, "no quorum", "red")),
    "consensus store",
)
TIMELINE: Final = one("Timeline", "The timeline ID of each server.", "outlast_node_timeline")
REPLAY_LAG: Final = one(
    "Replay lag (bytes)",
    "WAL that each standby has not replayed yet.",
    "pg_stat_replication_replay_lag_bytes",
    unit="bytes",
)
REPLAY_LAG_AGE: Final = one(
    "Replay lag (time)",
    "Age of the oldest WAL that has not been replayed.",
    "outlast_node_lag_seconds",
    unit="s",
)
SYNC_STATE: Final = state_labels(
    "Synchronous state", "The sync_state of each standby in pg_stat_replication.", "outlast_node_sync_state"
)
