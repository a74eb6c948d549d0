"""The building blocks of a dashboard: rows, panels and PromQL queries."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final, Literal

Kind = Literal["timeseries", "stat", "table", "state-timeline"]
StateColor = Literal["green", "red", "blue", "orange", "gray", "purple"]
COLUMNS: Final = 24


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
    color: StateColor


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
        red_below: A stat panel shows a lower value in red.
        red_from: A stat or time series panel shows this value, and any higher one, in red.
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
    red_below: float | None = None
    red_from: float | None = None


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


def stat(
    title: str, about: str, expr: str, unit: str = "short", legend: str = "", **more: object
) -> DashboardPanel:
    """Return a small panel that shows the current value. If ``legend`` is set, it shows the series name instead."""
    return one(title, about, expr, legend, unit, kind="stat", width=4, shows_name=bool(legend), **more)


def timeline(
    title: str, about: str, expr: str, states: tuple[PanelState, ...] = UP_DOWN, legend: str = "{{node}}"
) -> DashboardPanel:
    """Return a panel with one bar for each series, coloured by its state."""
    return DashboardPanel(title, about, (Query(expr, legend),), kind="state-timeline", states=states)


def state_labels(
    title: str, about: str, expr: str, states: Mapping[str, PanelState] | None = None
) -> DashboardPanel:
    """Return a state timeline panel for a metric that reports each node's state in a ``state`` label.

    Args:
        states: The states to display in each node's lane, by a regular expression for the label. The first match
            applies, and ``expr`` must be a metric's name. Without them, each value of the label needs its own lane.
    """
    if states is None:
        return timeline(title, about, expr, (PanelState(1, "in this state", "blue"),), "{{node}}: {{state}}")
    numbered = " or ".join(f'{expr}{{state=~"{label}"}} * {state.value}' for label, state in states.items())
    return timeline(title, about, f"max by (node) ({numbered})", tuple(states.values()))


def without_stale_states(panel: DashboardPanel) -> DashboardPanel:
    """Return a state panel that shows a node in red while its manager is down, instead of its last reported state."""
    (query,) = panel.queries
    down = PanelState(max(state.value for state in panel.states) + 1, "not reporting", "red")
    expr = f"max by (node) (outlast_manager_up == 0) + {down.value} or max by (node) ({query.expr})"
    return replace(panel, queries=(Query(expr, query.legend),), states=(*panel.states, down))


def side_by_side(*panels: DashboardPanel) -> tuple[DashboardPanel, ...]:
    """Return the panels with equal widths that fill one line."""
    return tuple(replace(panel, width=COLUMNS // len(panels)) for panel in panels)


SUMMARY: Final = (
    stat("Writable nodes", "Should be exactly 1.", "outlast_writable_nodes", red_below=1, red_from=2),
    stat(
        "Primary",
        "The latest primary. Red if it is not writable.",
        "outlast_writable_node_info * ignoring (node) group_left outlast_writable_up",
        legend="{{node}}",
        red_below=1,
    ),
    stat("Nodes down", "Servers that missed the last probe.", "sum(1 - outlast_node_up)", red_from=1),
    stat(
        "Ready for failover",
        "Standbys that can be promoted now.",
        "outlast_failover_ready_nodes",
        red_below=1,
    ),
    stat("Primary changes", "Failovers and switchovers so far.", "outlast_primary_changes_total"),
    stat(
        "Alerts", "Alerts that are firing now.", 'count(ALERTS{alertstate="firing"}) or vector(0)', red_from=1
    ),
)
"""The summary row that several PostgreSQL dashboards begin with."""

WRITES: Final = timeline(
    "Writes",
    "Whether there is one primary, and it can commit.",
    "clamp_max(sum(outlast_node_primary) > 1 or max(outlast_writable_nodes), 2)",
    (
        PanelState(1, "writable", "green"),
        PanelState(0, "not writable", "red"),
        PanelState(2, "split brain", "red"),
    ),
    "cluster",
)
NODE_UP: Final = timeline("Availability", "Whether each server responds to probes.", "outlast_node_up")
ROLE: Final = timeline(
    "Role",
    "A gap means that the node was unreachable.",
    "outlast_node_primary + outlast_node_writable",
    (
        PanelState(2, "primary", "blue"),
        PanelState(1, "primary, not writable", "red"),
        PanelState(0, "standby", "gray"),
    ),
)
QUORUM: Final = timeline(
    "Quorum",
    "Whether a majority of the members is available to serve reads.",
    "outlast_dcs_quorum",
    (PanelState(1, "quorum", "green"), PanelState(0, "no quorum", "red")),
    "store",
)
TIMELINE: Final = one("Timeline", "The timeline ID of each server.", "outlast_node_timeline")
REPLAY_LAG: Final = one(
    "Replay lag (bytes)",
    "WAL that each standby has not replayed yet.",
    "pg_stat_replication_replay_lag_bytes",
    unit="bytes",
    red_from=64 * 2**20,  # as in the alert ReplicationLagHigh
)
REPLAY_LAG_AGE: Final = one(
    "Replay lag (time)",
    "Age of the oldest WAL that has not been replayed.",
    "outlast_node_lag_seconds",
    unit="s",
    red_from=5,
)
SYNC_STATE: Final = state_labels(
    "Synchronous state",
    "The sync_state of each standby in pg_stat_replication.",
    "outlast_node_sync_state",
    {
        "sync": PanelState(3, "sync", "green"),
        "quorum": PanelState(2, "quorum", "blue"),
        "potential": PanelState(1, "potential", "purple"),
        "async": PanelState(0, "async", "gray"),
    },
)
