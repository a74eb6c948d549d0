"""The kernel's own OOM killer: a statement grows past a limit of memory and its backend gets SIGKILL.

The server's processes get a control group of their own with a limit (memory.limit_in_bytes, or memory.max), and a
backend asks for more than that. PostgreSQL takes the SIGKILL of one backend for a crash of all: it ends the others and
starts again from its WAL. Until it is healed the server that came back has to live with the limit too. Unlike
memory_limit, nothing is refused: who takes too much is killed. Source: PostgreSQL manual, "Linux Memory Overcommit".
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Final

from outlast.errors import ConfigError, HostError
from outlast.faults.base import Effect, End, Fault, Injection, Mechanism, Param, number, pids_of
from outlast.faults.host.host_state import bring_back
from outlast.faults.process.process_signal import find
from outlast.faults.scope import Scope
from outlast.history.history import JSON, Ending
from outlast.history.wording import plural
from outlast.hosts.base import Ability
from outlast.plugins.postgres.faults.sql_fault import rows
from outlast.plugins.postgres.servers.server_group import POSTMASTER
from outlast.systems.base import Cluster, HasServers, Killable

MIB: Final = 1024 * 1024
LEAST_BYTES: Final = 32 * MIB
MOST_BYTES: Final = 768 * MIB
ASKED_BYTES_MAX: Final = 1000 * MIB
"""PostgreSQL's own limit for one value is 1 GB."""

GROW_TIMEOUT_S: Final = 15.0
_GROW: Final = "SELECT length(repeat('x', %s))"


class OomKill(Fault):
    """It bit when the kernel counts a kill in the group, and a process that ran before is gone."""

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
        """Needs a control group for memory, and a server that can be asked to grow."""
        if not isinstance(cluster, HasServers) or not isinstance(cluster, Killable):
            return f"{cluster.spec.system} has no PostgreSQL servers"
        return cluster.lab.lacks(Ability.MEMORY)

    def limit_bytes(self, params: Mapping[str, JSON]) -> int:
        """Return how much more the limited processes may take. Raises ConfigError."""
        return limit_of(params)

    async def limited(self, cluster: Cluster, target: str) -> list[int]:
        """Return the pids that get the limit, and among which the kernel chooses."""
        return await find(cluster, target, "postgres")

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Refuse a limit that one statement cannot outgrow."""
        self.limit_bytes(params)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Note who runs. Raises HostError where no server does."""
        pids: dict[str, JSON] = {}
        for target in targets:
            pids[target] = list(await self.limited(cluster, target))
            if not pids[target]:
                raise HostError(f"PostgreSQL is not running on {target}")
        groups = [cluster.lab.hosts[target].memory for target in targets]
        means: list[JSON] = list({group.means for group in groups if group is not None})
        return Injection(self.name, targets, params, {"pids": pids, "mechanisms": means})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Limit the server's processes, then have one grow."""
        limit = self.limit_bytes(injection.params)
        for target in injection.targets:
            group = cluster.lab.hosts[target].memory
            if group is None:
                raise HostError(f"{target}: {cluster.lab.lacks(Ability.MEMORY)}")
            for _round in range(2):  # what was forked meanwhile by one that was outside
                await group.limit(await self.limited(cluster, target), limit)
            asked = min(limit + limit // 2 + LEAST_BYTES, ASKED_BYTES_MAX)
            try:
                await rows(cluster, target, _GROW, (asked,), timeout_s=GROW_TIMEOUT_S)
            except HostError:
                continue  # as it should be: its backend is gone; whether it is, is for effective to say

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Ask the kernel, and look who is gone."""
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
        """A server that the manager has started again is outside the limit."""
        (target,) = injection.targets
        now = set(await self.limited(cluster, target))
        if now and now.isdisjoint(pids_of(injection, "pids", target)):
            return End(Ending.RECOVERED, f"PostgreSQL on {target} was restarted")
        return None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Lift the limits, and start what gave up."""
        for target in injection.targets:
            group = cluster.lab.hosts[target].memory
            if group is not None:
                await group.free()
        await bring_back(cluster, injection.targets)


class PostmasterOomKill(OomKill):
    """Only the postmaster and its new children are limited, to less than a backend needs to start.

    The kernel kills the largest of them, which is the postmaster: it counts the shared memory that it has touched.
    """

    name = "postmaster_oom_kill"
    about = "make the kernel's OOM killer kill the postmaster"
    params = ()

    def limit_bytes(self, params: Mapping[str, JSON]) -> int:
        """Return less than a new backend takes."""
        return MIB // 2

    async def limited(self, cluster: Cluster, target: str) -> list[int]:
        """Return the postmaster's pid: no other process of the server is its parent."""
        return await find(cluster, target, POSTMASTER)


def limit_of(params: Mapping[str, JSON]) -> int:
    """Return the limit. Raises ConfigError for one that no server lives with, or no statement reaches."""
    limit = number(params, "limit_bytes")
    if not LEAST_BYTES <= limit <= MOST_BYTES:
        raise ConfigError(
            f"limit_bytes must be between {LEAST_BYTES} and {MOST_BYTES} (32 to 768 MiB), got {limit:g}"
        )
    return int(limit)


FAULTS: Final[tuple[Fault, ...]] = (OomKill(), PostmasterOomKill())
