"""Fault: fills the disk that holds pg_wal, so that there is no space for another segment."""

from __future__ import annotations

import random
from collections.abc import Mapping
from contextlib import AsyncExitStack, suppress
from typing import Final

import psycopg

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Effect, Fault, Injection, Mechanism, pids_of
from outlast._internal.drill.faults.disk.disk_full import DiskFull
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.postgres.faults.servers import host_pids
from outlast._internal.postgres.faults.sql_fault import SqlFault, one_row, session_on

SEGMENTS_MAX: Final = 64
"""The maximum number of WAL switches that the fault forces.

The server needs new disk space only after it has used up its recycled segments. The limit is well above the default
min_wal_size, which keeps 5 segments.
"""

_CHECKPOINTER: Final = """
SELECT pg_is_in_recovery(), pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'
"""

_NEXT_SEGMENT: Final = "SELECT pg_logical_emit_message(false, 'outlast', 'x'), pg_switch_wal()"


class WalFull(DiskFull, SqlFault):
    """Fills the disk, and then writes WAL until the server cannot create its next segment.

    PostgreSQL then stops with a PANIC. Its log may be on the same full disk, so the evidence that the fault
    took effect is that the original checkpointer process is gone.
    """

    name = "wal_full"
    about = "fill the disk that holds pg_wal until the server panics"
    mechanism = Mechanism.DISK
    params = ()
    scope = Scope.PRIMARY

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        return DiskFull.unavailable_reason(self, cluster) or SqlFault.unavailable_reason(self, cluster)

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Do nothing, because this fault has no parameters."""

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the checkpointers' pids. Raises HostError for a standby, which generates no WAL."""
        await super().prepare(cluster, targets, params, rng)
        checkpointers: dict[str, JSON] = {}
        for target in targets:
            standby, pid = await one_row(cluster, target, _CHECKPOINTER)
            if standby:
                raise HostError(f"{target} is a standby and does not generate WAL")
            checkpointers[target] = list(await host_pids(cluster, target, [pid]))
        filled = {**params, "left_bytes": 0, "disk": "wal"}
        return Injection(self.name, targets, filled, {"checkpointers": checkpointers})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Fill the disk, then switch WAL segments until the server has used up its preallocated segment files."""
        async with AsyncExitStack() as stack:
            # Connect first. A new session may have to rewrite pg_internal.init, which fails on a full disk.
            sessions = [
                await stack.enter_async_context(session_on(cluster, node)) for node in injection.targets
            ]
            await super().act(cluster, injection)
            for session in sessions:
                # An error means that the server has panicked or was demoted. effective() checks the result.
                with suppress(psycopg.Error, OSError):
                    for _segment in range(SEGMENTS_MAX):
                        await session.execute(_NEXT_SEGMENT)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the disk is full and that the original checkpointer has exited."""
        full = await super().effective(cluster, injection)
        if not full.bit:
            return full
        for target in injection.targets:
            alive = {
                process.pid for process in await cluster.lab.hosts[target].processes() if process.state != "Z"
            }
            if alive.intersection(pids_of(injection, "checkpointers", target)):
                return Effect(False, f"{target}: the disk is full, but the server is still running")
        return Effect(True, f"{full.words}; the server crashed")


FAULTS: Final[tuple[Fault, ...]] = (WalFull(),)
