"""Checks that an attached cluster is healthy between the drills of an assessment."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping, Set
from typing import Final

from outlast._internal.assess.attached.repair import repair_steps
from outlast._internal.assess.place import PlaceUnusableError
from outlast._internal.base.errors import ClusterError, HostError, OutlastError
from outlast._internal.base.timeout_scaling import unscaled
from outlast._internal.deployment.services import HostService
from outlast._internal.drill.faults import journal
from outlast._internal.lab.interfaces.base import ClusterView
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.attached.client_path import route_trouble, stopped_units, unit_trouble
from outlast._internal.places.attached.emptied_directories import survey_directories
from outlast._internal.places.attached.guarded import AttachedCluster
from outlast._internal.places.attached.session import SCHEMA_NOTE

HEALTH_TIMEOUT_S: Final = 120.0


async def healthy_primary(
    cluster: AttachedCluster,
    progress: Callable[[str], None],
    timeout_s: float = HEALTH_TIMEOUT_S,
    repmgr: Mapping[str, HostService] | None = None,
) -> str:
    """Undo what an earlier run has left, wait until the cluster is healthy, and return its primary.

    Args:
        repmgr: The repmgrd service of each node, which is used to suggest repair commands.

    Raises:
        PlaceUnusableError: A fault remains, or the cluster does not become healthy.
    """
    if journal.entries(cluster.lab):
        await _remove_leftovers(cluster)
    view, trouble = await cluster.view(), ""

    async def unmet() -> str:
        nonlocal view, trouble
        is_first = not trouble
        view = view if is_first else await cluster.view()
        trouble = view.missing or _sync_trouble(cluster, view) or await route_trouble(cluster)
        trouble = trouble or await unit_trouble(cluster.attached)
        if trouble and is_first:
            progress(f"waiting up to {timeout_s:g} s for a healthy cluster: {trouble}")
        return trouble

    try:
        await wait_for(unmet, unscaled(timeout_s), "a healthy cluster")
    except ClusterError as error:
        states = ", ".join(
            f"{node.name} is the primary" if node.name == view.primary else f"{node.name} is {node.state}"
            for node in view.nodes
        )
        raise PlaceUnusableError(
            f"{cluster.lab.name} is not healthy: {trouble} ({states})",
            hint=await _repair(cluster, view, repmgr or {}),
        ) from error
    # Dropping a leftover schema needs a primary, so do it only after the cluster is healthy.
    if (cluster.lab.folder / SCHEMA_NOTE).exists():
        await _remove_leftovers(cluster)
    assert view.primary is not None
    return view.primary


async def is_healthy_without(cluster: AttachedCluster, down: Set[str]) -> bool:
    """Return whether the cluster is healthy, except that nodes in ``down`` may still be stopped."""
    view = await cluster.view()
    if journal.entries(cluster.lab) or len(view.primaries) != 1 or await route_trouble(cluster):
        return False
    try:
        stopped = await stopped_units(cluster.attached)
    except HostError:
        return False
    # A node in `down` is excused only if it is unreachable, because then it just needs an administrator to start
    # it. A server that runs but does not stream is a real problem.
    waiting = {node.name for node in view.nodes if node.name in down and node.state == "unreachable"}
    return {*stopped, *(node.name for node in view.nodes if not node.healthy)} <= waiting


async def _remove_leftovers(cluster: AttachedCluster) -> None:
    try:
        async with cluster.reserve(faults=True):
            problems = cluster.unreachable_machines()
    except OutlastError as error:
        problems = [error.message]
    if problems:
        raise PlaceUnusableError(
            f"a fault may remain on {cluster.lab.name}: {'; '.join(problems)}",
            hint=f"once the host is reachable, run outlast heal --lab {cluster.lab.name}",
        )


def _sync_trouble(cluster: AttachedCluster, view: ClusterView) -> str:
    is_protected = cluster.spec.sync == "off" or any(node.sync in ("sync", "quorum") for node in view.nodes)
    # Without pg_monitor, every standby's sync state is hidden, so report nothing in that case.
    return "no standby is synchronous" if not is_protected and any(node.sync for node in view.nodes) else ""


async def _repair(cluster: AttachedCluster, view: ClusterView, repmgr: Mapping[str, HostService]) -> str:
    attached, stopped = cluster.attached, dict[str, list[str]]()
    # Ignore an unreachable host. The advice ends with `outlast doctor`, which reports such hosts.
    with contextlib.suppress(HostError):
        stopped = await stopped_units(attached)
    directories = await survey_directories(cluster)
    steps = list(repair_steps(cluster, view, stopped, repmgr, directories.content))
    if attached.manager == "patroni" and not view.missing and _sync_trouble(cluster, view):
        steps.append(
            "If patronictl list shows a synchronous standby all the same, restart Patroni on that standby."
        )
    return "\n".join([*steps, "To check the cluster, run:", f"  outlast doctor --lab {attached.name}"])
