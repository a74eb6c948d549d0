"""Notes what PostgreSQL's processes are stuck on, from their titles.

PostgreSQL logs nothing while a shutdown waits for a WAL sender or a commit for a standby, and a server that is shutting
down accepts no connection that could ask. Source: PostgreSQL manual, "Standard Unix Tools".
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Sequence
from typing import Final

from outlast.clock import now_ns
from outlast.errors import OutlastError
from outlast.history.history import Said
from outlast.hosts.base import Host, ProcessInfo
from outlast.run.said import LineGroups
from outlast.systems.base import Cluster, HasServers

LOG: Final = "processes"
EVERY_S: Final = 1.0
TIMEOUT_S: Final = 2.0
_OWN_RUNTIMES: Final = ("netns", "docker")
"""A user's machine may run thousands of processes, and other servers than the one under test."""

_WAITS: Final = (
    (re.compile(r" waiting for [0-9A-F]+/[0-9A-F]+"), "a commit waits for a synchronous standby"),
    (re.compile(r": startup .*waiting$"), "replay waits for a query"),
)
_SERVING: Final = re.compile(r": (background writer|startup)\b")
_HELPER: Final = re.compile(r": (walsender|archiver)\b")


def waits(processes: Sequence[ProcessInfo]) -> dict[tuple[int, str], str]:
    """Return a line for each of a host's processes that waits, by pid and title."""
    titled = [process for process in processes if process.title]
    found = {
        (process.pid, process.title): f"{meaning}: {process.title}"
        for process in titled
        for pattern, meaning in _WAITS
        if pattern.search(process.title)
    }
    if any(_SERVING.search(process.title) for process in titled):
        return found
    # The checkpointer waits for logical WAL senders, and the physical ones and the archiver for the checkpointer.
    before_checkpoint = any(": checkpointer" in process.title for process in titled)
    for process in titled:
        is_logical = ": walsender" in process.title and not re.search(r" (streaming|catchup) ", process.title)
        if _HELPER.search(process.title) and (is_logical or not before_checkpoint):
            found[process.pid, process.title] = f"the shutdown waits for: {process.title}"
    return found


class ProcessWatch:
    """Samples the processes of every node while it runs, and keeps the waits that last from one sample to the next."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._groups = LineGroups()

    def lines(self) -> tuple[Said, ...]:
        """Return the waits so far, as lines of the log ``processes``."""
        return self._groups.lines()

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Sample for the length of a with block."""
        cluster = self._cluster
        watched = isinstance(cluster, HasServers) and cluster.lab.runtime in _OWN_RUNTIMES
        hosts = [cluster.lab.hosts[node.name] for node in cluster.spec.nodes] if watched else []
        tasks = [asyncio.create_task(self._watch(host)) for host in hosts]
        try:
            yield
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _watch(self, host: Host) -> None:
        before: dict[tuple[int, str], str] = {}
        while True:
            await asyncio.sleep(EVERY_S)
            now: dict[tuple[int, str], str] = {}
            with contextlib.suppress(OutlastError, OSError, TimeoutError):  # the host is off or frozen
                async with asyncio.timeout(TIMEOUT_S):
                    now = waits(await host.processes())
            for key in sorted(now.keys() & before.keys()):
                self._groups.add(Said(now_ns(), host.name, LOG, now[key]))
            before = now
