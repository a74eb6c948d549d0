"""Faults that make the kernel's OOM killer send SIGKILL to a PostgreSQL process.

The server's processes are moved to a cgroup with a memory limit (memory.limit_in_bytes or memory.max), and a
backend then allocates more than that. PostgreSQL treats a killed backend as a crash: it terminates the other
backends and runs crash recovery. The limit stays in force after that recovery, until the fault is healed. The
``memory_limit`` fault makes allocations fail, but these faults do not. Source: PostgreSQL manual, "Linux Memory
Overcommit".
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.base.wording import plural
from outlast._internal.drill.faults.base import (
    Effect,
    End,
    Fault,
    Injection,
    Mechanism,
    Param,
    number,
    pids_of,
)
from outlast._internal.drill.faults.host.host_state import bring_back
from outlast._internal.drill.faults.process.process_signal import find
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.hosts.base import Ability
from outlast._internal.lab.interfaces.base import Cluster, HasServers, Killable
from outlast._internal.postgres.faults.sql_fault import rows
from outlast._internal.postgres.servers.server_group import POSTMASTER
from outlast._internal.results.history.history import Ending

MIB: Final = 1024 * 1024
LEAST_BYTES: Final = 32 * MIB
MOST_BYTES: Final = 768 * MIB
ASKED_BYTES_MAX: Final = 1000 * MIB
"""The size of the largest allocation that the fault asks for. It stays below PostgreSQL's 1 GB limit for a value."""

GROW_TIMEOUT_S: Final = 15.0
_GROW: Final = "SELECT length(repeat('x', %s))"


class OomKill(Fault):
    """Makes the OOM killer kill a backend.

    The fault has taken effect when the cgroup reports an OOM kill and a server process is gone.
    """

    name = "oom_kill"
    about = "make the kernel's OOM killer kill a backend, which forces crash recovery"
    mechanism = Mechanism.CGROUP
    params: tuple[Param, ...] = (
        Param(
            "limit_bytes",
            256 * MIB,
            "bytes",
            "memory that the server may use in addition to its current usage",
        ),
    )
    scope = Scope.SERVERS

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Require PostgreSQL servers and a memory cgroup."""
        if not isinstance(cluster, HasServers) or not isinstance(cluster, Killable):
            return f"{cluster.spec.system} has no PostgreSQL servers"
        return cluster.lab.lacks(Ability.MEMORY)

    def limit_bytes(self, params: Mapping[str, JSON]) -> int:
        """Return how much additional memory the limited processes may use. Raises ConfigError."""
        return limit_of(params)

    async def limited(self, cluster: Cluster, target: str) -> list[int]:
        """Return the pids to limit. The OOM killer chooses among them and their new children."""
        return await find(cluster, target, "postgres")

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject a limit that is out of range."""
        self.limit_bytes(params)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the server's pids. Raises HostError if a target's server is not running."""
        pids: dict[str, JSON] = {}
        for target in targets:
            pids[target] = list(await self.limited(cluster, target))
            if not pids[target]:
                raise HostError(f"PostgreSQL is not running on {target}")
        groups = [cluster.lab.hosts[target].memory for target in targets]
        means: list[JSON] = list({group.means for group in groups if group is not None})
        return Injection(self.name, targets, params, {"pids": pids, "mechanisms": means})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Limit the server's memory, then run a query that exceeds the limit."""
        limit = self.limit_bytes(injection.params)
        for target in injection.targets:
            group = cluster.lab.hosts[target].memory
            if group is None:
                raise HostError(f"{target}: {cluster.lab.lacks(Ability.MEMORY)}")
            for _round in range(2):  # The second round catches processes that were forked during the first.
                await group.limit(await self.limited(cluster, target), limit)
            asked = min(limit + limit // 2 + LEAST_BYTES, ASKED_BYTES_MAX)
            try:
                await rows(cluster, target, _GROW, (asked,), timeout_s=GROW_TIMEOUT_S)
            except HostError:
                continue  # This is expected if the backend was killed, which effective() verifies.

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        evidence = []
        for target in injection.targets:
            group = cluster.lab.hosts[target].memory
            kills = None if group is None else group.kills
            if not kills:
                said = (
                    "no memory limit is in effect"
                    if kills is None
                    else "the OOM killer did not kill any process"
                )
                return Effect(False, f"{target}: {said}")
            alive = {
                process.pid for process in await cluster.lab.hosts[target].processes() if process.state != "Z"
            }
            before = pids_of(injection, "pids", target)
            gone = len(set(before) - alive)
            evidence.append(
                f"{target}: the OOM killer killed {plural(kills, 'process', 'processes')}, and {gone} of "
                f"{len(before)} server processes exited"
            )
            if not gone:
                return Effect(False, evidence[-1])
        return Effect(True, "; ".join(evidence))

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Detect that the server was restarted, which puts its new processes outside the cgroup."""
        (target,) = injection.targets
        now = set(await self.limited(cluster, target))
        if now and now.isdisjoint(pids_of(injection, "pids", target)):
            return End(Ending.RECOVERED, f"PostgreSQL on {target} was restarted")
        return None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Remove the memory limits, and start any of the targets' services that are no longer running."""
        for target in injection.targets:
            group = cluster.lab.hosts[target].memory
            if group is not None:
                await group.free()
        await bring_back(cluster, injection.targets)


class PostmasterOomKill(OomKill):
    """Sets a memory limit that is too low for a backend to start.

    The limit applies only to the postmaster and its new children. The kernel kills the largest of these processes.
    The postmaster is the largest, because the shared memory that it has touched counts towards its size.
    """

    name = "postmaster_oom_kill"
    about = "make the kernel's OOM killer kill the postmaster"
    params = ()

    def limit_bytes(self, params: Mapping[str, JSON]) -> int:
        """Return a limit that is smaller than what a new backend needs."""
        return MIB // 2

    async def limited(self, cluster: Cluster, target: str) -> list[int]:
        """Return only the postmaster's pid."""
        return await find(cluster, target, POSTMASTER)


def limit_of(params: Mapping[str, JSON]) -> int:
    """Return ``limit_bytes``. Raises ConfigError if it is too low for a server or too high for a query to exceed."""
    limit = number(params, "limit_bytes")
    if not LEAST_BYTES <= limit <= MOST_BYTES:
        raise ConfigError(
            f"limit_bytes must be between {LEAST_BYTES} and {MOST_BYTES} (32 to 768 MiB), got {limit:g}"
        )
    return int(limit)


FAULTS: Final[tuple[Fault, ...]] = (OomKill(), PostmasterOomKill())
