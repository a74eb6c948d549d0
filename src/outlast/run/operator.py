"""Has somebody in charge of a system that has no manager, while a drill, a check or a soak runs on it."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from pathlib import Path

from outlast.history.operator_actions import OperatorAction
from outlast.systems.base import Cluster, OperatedByHand
from outlast.systems.operator_log import recorded


def script_folders(cluster: Cluster) -> list[Path]:
    """Return the folders from which Outlast and its scripts on Pgpool-II's hosts read a run's restrictions."""
    balancers = (service.name for service in cluster.spec.services if service.kind == "pgpool")
    return [cluster.lab.folder, *(cluster.lab.hosts[name].folder for name in balancers)]


def operator_actions(cluster: Cluster, since_ns: int) -> tuple[OperatorAction, ...]:
    """Return what Outlast and its scripts have done for a cluster since since_ns, in order of time."""
    return recorded([cluster.lab.folder, *(host.folder for host in cluster.lab.hosts.values())], since_ns)


@contextlib.asynccontextmanager
async def operator(cluster: Cluster, say: Callable[[str], None]) -> AsyncIterator[None]:
    """Let an operator act for the length of a with block; where a manager does, nothing happens. say: told of acts."""
    if not isinstance(cluster, OperatedByHand):
        yield
        return
    watch = asyncio.create_task(cluster.operate(say))
    try:
        yield
    finally:
        watch.cancel()
        await asyncio.gather(watch, return_exceptions=True)
