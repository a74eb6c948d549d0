"""Checks an attached cluster between the failures of an assessment."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from typing import Final

import psycopg

from outlast.errors import ClusterError, HostError, OutlastError
from outlast.experiments.assess._place import PlaceUnusableError
from outlast.faults import journal
from outlast.hosts.attached.transport import SSH
from outlast.plugins._deployment.remote import ask
from outlast.plugins._deployment.services import HostService
from outlast.plugins.attached._assess.repair import repair_steps
from outlast.plugins.attached.guarded import AttachedCluster
from outlast.plugins.attached.session import SCHEMA_NOTE
from outlast.plugins.attached.spec import AttachedSpec
from outlast.plugins.postgres.servers._any_encoding import open_connection
from outlast.plugins.postgres.servers.remote_probe import LOOK_TIMEOUT_S, one_line
from outlast.plugins.postgres.servers.views import fetch_within
from outlast.systems.base import ClusterView
from outlast.systems.wait import wait_for
from outlast.timeout_scaling import scaled, unscaled

HEALTH_TIMEOUT_S: Final = 120.0
_INACTIVE: Final = """
for unit; do [ "$(systemctl show --value -p SubState "$unit")" = running ] || record inactive "$unit"; done
"""
"""An init script's unit stays active after its program has exited."""


async def healthy_primary(
    cluster: AttachedCluster,
    progress: Callable[[str], None],
    timeout_s: float = HEALTH_TIMEOUT_S,
    repmgr: Mapping[str, HostService] | None = None,
) -> str:
    """Undo what an earlier run has left, wait until the cluster is healthy, and return its primary.

    Args:
        repmgr: The repmgrd of each node, for the commands of a repair.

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
        trouble = view.missing or _sync_trouble(cluster, view) or await _route_trouble(cluster)
        trouble = trouble or await _unit_trouble(cluster.attached)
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
    if (cluster.lab.folder / SCHEMA_NOTE).exists():  # only now, because dropping it waits for one primary
        await _remove_leftovers(cluster)
    assert view.primary is not None
    return view.primary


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
    # Without pg_monitor, no standby shows its state.
    return "no standby is synchronous" if not is_protected and any(node.sync for node in view.nodes) else ""


async def _route_trouble(cluster: AttachedCluster) -> str:
    """Return why the clients' entry point does not lead to a primary, or ""."""
    if cluster.attached.client_machines:
        return ""  # this machine may have no access; the drill checks the route from theirs
    dsn = cluster.routes()[0].dsn
    try:
        async with await open_connection(dsn, autocommit=True, prepare_threshold=None) as client:
            ((is_standby,),) = await fetch_within(
                client, "SELECT pg_is_in_recovery()", scaled(LOOK_TIMEOUT_S)
            )
    except (psycopg.Error, OSError) as error:
        return f"the clients' entry point does not reach the primary: {one_line(error)}"
    return "the clients' entry point leads to a standby" if is_standby else ""


async def _unit_trouble(attached: AttachedSpec) -> str:
    try:
        stopped = await _stopped_units(attached)
    except HostError as error:
        return error.message
    return "; ".join(f"{unit} is not running on {host}" for host, units in stopped.items() for unit in units)


async def _stopped_units(attached: AttachedSpec) -> dict[str, list[str]]:
    """Return the units that ran when the cluster was attached and do not now, by host. Raises HostError."""
    hosts = [host for host in attached.hosts if str(host.via).startswith(SSH)]
    answers = await asyncio.gather(
        *(
            ask(attached.machine_access(host.name), _INACTIVE, filter(None, host.units.values()))
            for host in hosts
        )
    )
    found = {host.name: list(records["inactive"]) for host, records in zip(hosts, answers, strict=True)}
    return {host: units for host, units in found.items() if units}


async def _repair(cluster: AttachedCluster, view: ClusterView, repmgr: Mapping[str, HostService]) -> str:
    attached, stopped = cluster.attached, dict[str, list[str]]()
    with contextlib.suppress(HostError):  # the doctor names a host that does not answer
        stopped = await _stopped_units(attached)
    steps = list(repair_steps(attached, view, stopped, repmgr))
    if attached.manager == "patroni" and not view.missing and _sync_trouble(cluster, view):
        steps.append(
            "If patronictl list shows a synchronous standby all the same, restart Patroni on that standby."
        )
    return "\n".join([*steps, "To check the cluster, run:", f"  outlast doctor --lab {attached.name}"])
