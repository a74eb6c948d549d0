"""Fault: a burst of WAL followed by a checkpoint, as after a bulk load.

The checkpoint removes old WAL segments, unless a replication slot or a setting retains them.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.wording import plural
from outlast._internal.drill.faults.base import Effect, Fault, Injection, Param, number, of_target
from outlast._internal.drill.faults.disk.disk_full import free_bytes
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts
from outlast._internal.postgres.faults.sql_fault import SqlError, SqlFault, one_row, rows

COUNT_MAX: Final = 64
SEGMENT_BYTES: Final = 16 * 1024 * 1024
PAUSE_S: Final = 0.5
TIMEOUT_S: Final = 20.0
# pg_switch_wal does nothing in an empty segment, so a message is written first. The message is not
# transactional, so it does not wait for a standby.
_SWITCH: Final = (
    "SELECT pg_logical_emit_message(false, 'outlast', 'x'), pg_switch_wal() FROM generate_series(1, %s)"
)
_REDO_SEGMENT: Final = """
SELECT div(redo_lsn - '0/0', bytes_per_wal_segment)::bigint FROM pg_control_checkpoint(), pg_control_init()
"""


class WalBurst(SqlFault):
    """Generates WAL and runs checkpoints.

    The fault has taken effect if the checkpoint's redo position has advanced by ``segments * rounds`` segments, or if
    pg_wal is full.
    """

    name = "wal_burst"
    about = "generate WAL and run a checkpoint on the primary, so that old segments are removed"
    params = (
        Param("segments", 4, "", "number of WAL segments to fill before each checkpoint"),
        Param("rounds", 1, "", "number of repetitions, 0.5 s apart"),
    )
    lasts = False
    scope = Scope.PRIMARY

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject counts that are not integers from 1 to ``COUNT_MAX``."""
        for name in ("segments", "rounds"):
            if number(params, name, least=1) not in range(COUNT_MAX + 1):
                raise ConfigError(f"{name} must be an integer from 1 to {COUNT_MAX}, got {params[name]}")

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the segment of each target's last checkpoint."""
        before: dict[str, JSON] = {}
        for target in targets:
            (before[target],) = await one_row(cluster, target, _REDO_SEGMENT)
        return Injection(self.name, targets, params, {"before": before})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """In each round, switch to a new WAL segment ``segments`` times and then run a checkpoint."""
        segments = int(number(injection.params, "segments"))
        for target in injection.targets:
            try:
                for turn in range(int(number(injection.params, "rounds"))):
                    await asyncio.sleep(PAUSE_S if turn else 0)
                    await rows(cluster, target, _SWITCH, (segments,), timeout_s=scaled(TIMEOUT_S))
                    await rows(cluster, target, "CHECKPOINT", timeout_s=scaled(TIMEOUT_S))
            except SqlError:
                if not _is_full(cluster, target):
                    raise

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        evidence = []
        for target in injection.targets:
            if _is_full(cluster, target):
                evidence.append(f"{target}: pg_wal has no space for another segment")
                continue
            (now,) = await one_row(cluster, target, _REDO_SEGMENT)
            moved = now - of_target(injection, "before", target)
            evidence.append(f"{target}: the last checkpoint advanced by {plural(moved, 'WAL segment')}")
            if moved < number(injection.params, "segments") * number(injection.params, "rounds"):
                return Effect(False, evidence[-1])
        return Effect(True, "; ".join(evidence))

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Do nothing, because removed segments cannot be restored."""


def _is_full(cluster: Cluster, target: str) -> bool:
    try:
        if isinstance(cluster, HasSealedHosts):
            return free_bytes(cluster.root_of(target)) < SEGMENT_BYTES
        return free_bytes(cluster.lab.hosts[target].folder / "data/pg_wal") < SEGMENT_BYTES
    except OSError:
        return False


FAULTS: Final[tuple[Fault, ...]] = (WalBurst(),)
