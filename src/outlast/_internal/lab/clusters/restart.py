"""Starts or restarts a cluster member at the user's request."""

from __future__ import annotations

import signal

from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.clusters.service_registry import (
    HEALTHY_TIMEOUT_S,
    STOP_TIMEOUT_S,
    process_ids,
    process_names,
    start_member,
    with_services,
)
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.sealed_hosts import SHUTDOWN_S, HasSealedHosts
from outlast._internal.lab.interfaces.wait import wait_for


async def start_on_request(cluster: Cluster, name: str) -> None:
    """Start a member at the user's request, even if the member was stopped on purpose and would otherwise stay down."""
    await (
        cluster.start_services(name) if isinstance(cluster, HasSealedHosts) else start_member(cluster, name)
    )


async def restart_member(cluster: Cluster, name: str) -> None:
    """Stop a member's processes cleanly, start them again, and wait until the member is healthy.

    Processes that do not exit in time are killed. Use this function for services and DCS members, not for database
    nodes.

    Raises:
        ClusterError: The member did not come back.
    """
    host = cluster.lab.hosts[name]

    async def running() -> list[int]:
        pids_by_process = [
            await process_ids(cluster, name, process) for process in process_names(cluster, name)
        ]
        return [pid for pids in pids_by_process for pid in pids]

    async def runs() -> str:
        return f"processes still running: {len(left)}" if (left := await running()) else ""

    if isinstance(cluster, HasSealedHosts):
        await cluster.stop_services(name, SHUTDOWN_S)
    await host.signal(signal.SIGTERM, pids=await running())
    try:
        await wait_for(runs, STOP_TIMEOUT_S, f"{name} to exit")
    except ClusterError:
        await host.signal(signal.SIGKILL, pids=await running())
        await wait_for(runs, STOP_TIMEOUT_S, f"{name} to exit")
    await start_on_request(cluster, name)

    async def ill() -> str:
        shown = (await with_services(cluster)).node(name)
        return "" if shown.healthy else f"its state is {shown.state}"

    await wait_for(ill, HEALTHY_TIMEOUT_S, f"{name} to become healthy")
