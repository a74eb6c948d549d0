"""Reads a cluster's state for the status, the live page and the soak.

A timeout has the meaning that ``lab/interfaces/patience.py`` gives it. Drills use the plain view, which does not wait
for slow members, and in which "primary" is only a role.
"""

from __future__ import annotations

from dataclasses import replace

from outlast._internal.lab.clusters.service_registry import with_services
from outlast._internal.lab.interfaces.base import Cluster, ClusterView, NodeView, Role
from outlast._internal.lab.interfaces.hooks import ChecksWrites
from outlast._internal.lab.interfaces.patience import Patience, silence_limit_s


async def patient_view(
    cluster: Cluster, patience: Patience | None = None, *, services: bool = False
) -> ClusterView:
    """Return the cluster's state, after waiting for members that are slow to answer.

    Args:
        patience: Pass the same object to successive calls, to wait only once for a frozen member.
        services: Whether to include the services, such as proxies.
    """
    patience = patience or Patience()
    with patience.round(silence_limit_s(), down=_powered_off(cluster)):
        view = await (with_services(cluster) if services else cluster.view())
    silent = _silent_nodes(cluster, patience)
    if not silent:
        return view
    reason = f"{', '.join(silent)} did not answer in time"
    if view.primary is None:
        return replace(view, missing=f"the primary is not known: {reason}")
    if view.missing:
        return replace(view, missing=f"{view.missing}; {reason}")
    return view


async def shown_view(
    cluster: Cluster, patience: Patience | None = None, *, services: bool = False
) -> ClusterView:
    """Return ``patient_view``, and also whether the primary is writable. That is None after a timeout."""
    patience = patience or Patience()
    view = await patient_view(cluster, patience, services=services)
    if not isinstance(cluster, ChecksWrites):
        return view
    undecided = replace(with_write_obstacle(view, ""), writable=None)
    if view.primary is None:
        return undecided if _silent_nodes(cluster, patience) else replace(undecided, writable=False)
    write_check = Patience()
    with write_check.round(silence_limit_s()):
        obstacle = await cluster.write_obstacle(view.primary)
    if write_check.silent:
        return replace(
            undecided, ready=False, missing=view.missing or f"{view.primary} did not answer in time"
        )
    return with_write_obstacle(view, obstacle)


def _silent_nodes(cluster: Cluster, patience: Patience) -> list[str]:
    return [node.name for node in cluster.spec.nodes if node.name in patience.silent]


def _powered_off(cluster: Cluster) -> set[str]:
    """Return the names and addresses of the hosts that are powered off."""
    members: set[str] = set()
    for name, host in cluster.lab.hosts.items():
        if not host.is_on:
            members |= {name, host.address}
    return members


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
