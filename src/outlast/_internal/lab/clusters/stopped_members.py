"""Starts the stopped processes on a powered-on host, and records that as the manual intervention ``start``."""

from __future__ import annotations

from outlast._internal.lab.clusters.service_registry import (
    process_ids,
    process_names,
    service_of,
    start_member,
)
from outlast._internal.lab.interfaces import maintenance, operator_log
from outlast._internal.lab.interfaces.base import Cluster, OperatedByHand
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts


async def start_stopped(cluster: Cluster, member: str) -> None:
    """Start a member's stopped processes, unless the drill forbids that, and record what was started."""
    folder = cluster.lab.folder
    stopped = await _stopped(cluster, member)
    if stopped and not operator_log.allows(folder, "start", member):
        return
    with operator_log.recording(folder, "start", member) as steps:
        await start_member(cluster, member)
        still = await _stopped(cluster, member) if stopped else []
        if started := [name for name in stopped if name not in still]:
            steps.append(f"started {' and '.join(started)}")


async def _stopped(cluster: Cluster, member: str) -> list[str]:
    """Return a member's stopped processes that its cluster manager would not restart, or [] if it must stay down."""
    if maintenance.must_stay_down(cluster.lab.hosts[member]):
        return []
    names = process_names(cluster, member)
    is_managed = service_of(cluster, member) is None and not isinstance(cluster, OperatedByHand)
    if isinstance(cluster, HasSealedHosts):
        names = tuple(cluster.services(member))
    elif is_managed and len(names) > 1 and system(cluster.spec.system).manager_starts_server:
        names = names[:1]  # keep only the manager, which starts the other processes itself
    return [name for name in names if not await process_ids(cluster, member, name)]
