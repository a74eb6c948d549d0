"""Prepares a cluster's state for display. Runs use the plain view, in which "primary" is only a role."""

from __future__ import annotations

from dataclasses import replace

from outlast._internal.lab.interfaces.base import Cluster, ClusterView, NodeView, Role
from outlast._internal.lab.interfaces.hooks import ChecksWrites


async def shown_view(cluster: Cluster, view: ClusterView) -> ClusterView:
    """Ask whether the primary is writable, and return ``view`` as the status shows it."""
    if not isinstance(cluster, ChecksWrites):
        return view
    return with_write_obstacle(view, await cluster.write_obstacle(view.primary) if view.primary else "")


def with_write_obstacle(view: ClusterView, obstacle: str) -> ClusterView:
    """Return a PostgreSQL cluster's view for display, given why its primary is not writable, or ""."""
    nodes = tuple(map(_without_stale_timeline, view.nodes))
    if not obstacle:
        return replace(view, nodes=nodes, writable=view.primary is not None)
    problems = (f"{view.primary} is not writable: {obstacle}", view.missing)
    return replace(view, nodes=nodes, writable=False, ready=False, missing="; ".join(filter(None, problems)))


def _without_stale_timeline(node: NodeView) -> NodeView:
    """Omit the timeline of a standby that is not streaming. It comes from the control file, which lags."""
    is_detached = node.role in (Role.STANDBY, Role.READ_ONLY) and not node.healthy and node.sync is None
    return replace(node, timeline=None) if is_detached else node
