"""Fault: limits a host's processes to little more than their current memory, so that allocations fail.

It uses RLIMIT_AS, which acts like a strict overcommit policy: allocations fail, but the kernel kills no
process. PostgreSQL then usually aborts the statement with "out of memory".
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Effect, Fault, Injection, Param, number
from outlast._internal.drill.faults.process.agent_fault import AgentFault
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.postgres.faults.servers import OnServers
from outlast._internal.postgres.faults.sql_fault import SqlError, one_row

MIB: Final = 1024 * 1024
_ASK: Final = "SELECT length(repeat('x', %s))"
REPEAT_BYTES_MAX: Final = 900 * MIB
"""The size of the largest test allocation. It stays below PostgreSQL's limit of 1 GB for one value."""


class MemoryLimit(OnServers, AgentFault):
    """Limits memory. The fault has taken effect when a query that needs more than the headroom runs out of memory."""

    name = "memory_limit"
    about = "limit the memory of a host's processes, so that allocations fail"
    params = (Param("headroom_bytes", 32 * MIB, "bytes", "additional memory that each process may allocate"),)
    scope = Scope.SERVERS

    def words(self, params: Mapping[str, JSON]) -> list[str]:
        """Return the command-line arguments of the helper process that applies the limit on the host."""
        return ["limit_memory", str(int(number(params, "headroom_bytes")))]

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject an invalid headroom."""
        self.words(params)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Choose a name for the helper process that applies the limit on the host."""
        return Injection(self.name, targets, params, {"agent": f"fault:mem{rng.getrandbits(16):04x}"})

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that a new backend cannot allocate four times the headroom, capped at ``REPEAT_BYTES_MAX``."""
        asked = min(int(number(injection.params, "headroom_bytes")) * 4, REPEAT_BYTES_MAX)
        for target in injection.targets:
            try:
                await one_row(cluster, target, _ASK, (asked,))
            except HostError as error:
                if not isinstance(error, SqlError) or error.sqlstate != "53200":  # out_of_memory
                    return Effect(None, error.message)
            else:
                return Effect(False, f"{target}: a query was able to allocate {asked:,} bytes")
        return Effect(
            True,
            f"{', '.join(injection.targets)}: allocating {asked:,} bytes failed with an out-of-memory error",
        )


FAULTS: Final[tuple[Fault, ...]] = (MemoryLimit(),)
