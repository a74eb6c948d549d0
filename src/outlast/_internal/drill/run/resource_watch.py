"""Samples each member's memory, file descriptors and disk usage during a drill, for the growth checks."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HostError
from outlast._internal.drill.run.load import Load
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.base import Cluster, HasMembers, Killable
from outlast._internal.lab.interfaces.supervisor import supervised_task
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.results.history.history import TOOL, ResourceSample

PAUSE_S_MIN: Final = 2.0
SAMPLES_MAX: Final = 5_000
"""The maximum number of samples for each member in the planned duration. Longer runs are sampled less often."""
ASK_TIMEOUT_S: Final = 5.0


def own_resident_bytes() -> int:
    """Return the resident memory of this process, in bytes."""
    return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


class ResourceWatch:
    """Samples one process of each node, and the combined memory of Outlast and its workers."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.samples: list[ResourceSample] = []

    @contextlib.asynccontextmanager
    async def running(self, load: Load, duration_s: float) -> AsyncIterator[None]:
        """Take samples until the block ends. ``duration_s``, the expected length, determines the sampling interval."""
        task = supervised_task(
            "resource monitor", self._watch(load, max(PAUSE_S_MIN, duration_s / SAMPLES_MAX))
        )
        try:
            yield
        finally:
            await stop_polling(task)

    async def _watch(self, load: Load, pause_s: float) -> None:
        cluster = self._cluster
        while isinstance(cluster, HasMembers) and isinstance(cluster, Killable):
            ours = own_resident_bytes() + sum(used.rss_bytes for used in (await load.usage()).values())
            self.samples.append(ResourceSample(now_ns(), TOOL, os.getpid(), ours, 0, 0))
            for node in cluster.spec.nodes:
                # A member that is down, or that exits while it is being sampled, is skipped.
                with contextlib.suppress(HostError, TimeoutError, ValueError, IndexError):
                    pids = await cluster.process_ids(node.name, cluster.process_names(node.name)[-1])
                    self.samples.append(await _sample(cluster.lab.hosts[node.name], pids[0]))
            await asyncio.sleep(pause_s)


async def _sample(host: Host, pid: int) -> ResourceSample:
    async def told(*argv: str) -> str:
        return (await host.run(Program("usage", argv, "log/usage.log"), timeout_s=ASK_TIMEOUT_S)).stdout

    descriptors = len((await told("ls", f"/proc/{pid}/fd")).split())
    # File-backed pages are excluded. The kernel can reclaim them at any time, and the resulting drop in memory use
    # could hide a leak.
    resident, of_files = map(int, (await told("cat", f"/proc/{pid}/statm")).split()[1:3])
    memory_bytes = (resident - of_files) * os.sysconf("SC_PAGE_SIZE")
    disk_kib = int((await told("du", "-sk", str(host.folder))).split()[0])
    return ResourceSample(now_ns(), host.name, pid, memory_bytes, descriptors, disk_kib << 10)
