"""Formats a cluster's status as plain text, so that printing it does not need the slow import of Rich."""

from __future__ import annotations

import sys
import unicodedata
from collections.abc import Sequence
from itertools import compress
from typing import Final

from outlast._internal.lab.clusters.changed_timeouts import profile_label
from outlast._internal.lab.interfaces.base import Cluster, ClusterView, NodeView, Role
from outlast._internal.lab.interfaces.registry import is_external
from outlast._internal.results.report.literal import literal

COLUMNS: Final = (
    "node",
    "role",
    "state",
    "timeline",
    "lag",
    "write/flush/replay",
    "sync",
    "slot",
    "address",
    "published",
)


def headline(view: ClusterView, cluster: Cluster) -> str:
    """Return a one-line summary of a lab's state."""
    state = "healthy" if view.ready else f"not healthy: {view.missing}"
    if view.paused:
        state += "; automatic failover is paused (run 'outlast resume' to turn it back on)"
    pace = (
        ""
        if is_external(cluster.spec) or cluster.spec.traits.runs_user_files
        else f"profile {profile_label(cluster.spec)}, "
    )
    return f"{cluster.lab.name}: {cluster.spec.system}, {pace}{state}"


def node_rows(nodes: Sequence[NodeView]) -> list[tuple[str, ...]]:
    """Return the table's header and a row for each node. Empty columns are omitted."""
    rows = [COLUMNS, *map(_cells, nodes)]
    told = [any(column[1:]) for column in zip(*rows, strict=True)]
    return [tuple(compress(row, told)) for row in rows]


def _cells(node: NodeView) -> tuple[str, ...]:
    return (
        literal(node.name),
        shown_role(node),
        literal(node.state if node.healthy else f"{node.state} (!)"),
        str(node.timeline or ""),
        "" if node.lag_bytes is None else f"{node.lag_bytes:,} B",
        _lags(node),
        node.sync or "",
        "" if node.slot_active is None else "active" if node.slot_active else "inactive",
        f"{node.address}:{node.port}" if node.port else node.address,
        f"127.0.0.1:{node.published_port}" if node.published_port else "",
    )


def shown_role(node: NodeView) -> str:
    """Return the role to display for a node.

    An unreachable server is recorded as a standby, but may have been the primary, so it is shown as "unknown".
    """
    # A manager that assigns states keeps the last one that an unreachable server reported.
    may_be_silent = node.state == "unreachable" or node.assigned_state is not None
    if node.role is Role.STANDBY and may_be_silent and not (node.healthy or node.timeline or node.lsn):
        return "unknown"
    return node.purpose or node.role


def _lags(node: NodeView) -> str:
    """Format the write, flush and replay lag. PostgreSQL stops reporting them once an idle standby has caught up."""
    lags_s = (node.write_lag_s, node.flush_lag_s, node.replay_lag_s)
    if all(lag is None for lag in lags_s):
        return ""
    return "/".join("?" if lag is None else f"{1000 * lag:.1f}" for lag in lags_s) + " ms"


def print_nodes(nodes: Sequence[NodeView]) -> None:
    """Print the nodes as a table. On a terminal, the header is bold."""
    rows = node_rows(nodes)
    widths = [max(map(_width, column)) for column in zip(*rows, strict=True)]
    head, *lines = [_line(row, widths) for row in rows]
    sys.stdout.write("\n".join([f"\033[1m{head}\033[0m" if sys.stdout.isatty() else head, *lines, ""]))


def _line(row: Sequence[str], widths: Sequence[int]) -> str:
    cells = (cell + " " * (width - _width(cell)) for cell, width in zip(row, widths, strict=True))
    return "  ".join(cells).rstrip()


def _width(text: str) -> int:
    """Return the width of a text in terminal columns."""
    return sum(1 + (unicodedata.east_asian_width(char) in "WF") for char in text)
