"""Records what a cluster's processes are stuck on, for waits that appear in no log."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Final, Protocol, runtime_checkable

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import OutlastError
from outlast._internal.base.polling import until_tick_s
from outlast._internal.lab.hosts.base import Host, ProcessInfo
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.supervisor import supervised_task
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.results.checkers.causes.separate_locks import LOCK_LOG
from outlast._internal.results.history.history import LogExcerpt
from outlast._internal.results.history.log_text import LineGroups

LOG: Final = "processes"
EVERY_S: Final = 1.0
TIMEOUT_S: Final = 2.0


@runtime_checkable
class ShowsWaits(Protocol):
    """A cluster whose process titles show what each process is waiting for.

    All processes on a host are attributed to that host's node, so the hosts must not be shared.
    """

    def waits(self, processes: Sequence[ProcessInfo]) -> Mapping[tuple[int, str], str]:
        """Return a description of each waiting process, keyed by its pid and title."""
        ...


@runtime_checkable
class ShowsLocks(Protocol):
    """A cluster that can see where each node's manager keeps the leader lock."""

    async def separate_lock(self, node: str, processes: Sequence[ProcessInfo]) -> str | None:
        """Return where a node's running manager keeps the lock, or None unless another's keeps it elsewhere."""
        ...


@runtime_checkable
class _ListsProcesses(Protocol):
    """A cluster that lists its nodes' processes itself, because ``Host.processes`` is not available on its hosts."""

    async def processes_on(self, node: str) -> Sequence[ProcessInfo]: ...


class ProcessWatch:
    """Samples the processes of every node, and records the waits that appear in two consecutive samples."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._locks = cluster if isinstance(cluster, ShowsLocks) else None
        self._groups = LineGroups()

    def lines(self) -> tuple[LogExcerpt, ...]:
        """Return the waits observed so far, as lines of a synthetic log named ``processes``."""
        return self._groups.lines()

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Take samples until the block ends."""
        cluster = self._cluster
        tasks = [
            supervised_task(
                f"observer of {node.name}'s processes", self._watch(cluster, cluster.lab.hosts[node.name])
            )
            for node in cluster.spec.nodes
            if isinstance(cluster, ShowsWaits)
        ]
        try:
            yield
        finally:
            await stop_polling(*tasks)

    async def _processes(self, host: Host) -> Sequence[ProcessInfo]:
        if isinstance(self._cluster, _ListsProcesses):
            return await self._cluster.processes_on(host.name)
        return await host.processes()

    async def _note_separate_lock(self, node: str, processes: Sequence[ProcessInfo]) -> None:
        if self._locks and (place := await self._locks.separate_lock(node, processes)):
            self._groups.add(LogExcerpt(now_ns(), node, LOCK_LOG, place))

    async def _watch(self, cluster: ShowsWaits, host: Host) -> None:
        before: Mapping[tuple[int, str], str] = {}
        while True:
            await asyncio.sleep(EVERY_S / 2 + until_tick_s(EVERY_S / 2))
            now: Mapping[tuple[int, str], str] = {}
            with contextlib.suppress(OutlastError, OSError, TimeoutError):  # the host is off or frozen
                async with asyncio.timeout(TIMEOUT_S):
                    processes = await self._processes(host)
                now = cluster.waits(processes)
                await self._note_separate_lock(host.name, processes)
            for key in sorted(now.keys() & before.keys()):
                self._groups.add(LogExcerpt(now_ns(), host.name, LOG, now[key]))
            before = now
