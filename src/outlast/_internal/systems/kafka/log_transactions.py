"""Workload ``log-transactions``: Kafka transactions that consume, transform and produce messages.

Each transaction sends its number to a few partitions. It then polls one of its client's partitions from the
group's offset, writes a copy of each message to an extra partition, and commits the new offset. Most
transactions commit, and some abort. Some are abandoned as after a crash, and the client's next session aborts
them.

An operation's payload has ``number``, ``partitions`` and ``end``. On completion, ``offsets`` lists the
acknowledged offsets. If it polled, ``poll`` is ``[partition, first offset, next offset, messages]``.
Each polled message is a pair of its offset and its number.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import Invocation, Options, Txn, unique_number
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.drill.workloads.routed import RoutedWorkload

COMMIT, ABORT, ABANDON = "commit", "abort", "abandon"
_ENDS: Final = {COMMIT: 16, ABORT: 3, ABANDON: 1}
_SENDS_MAX: Final = 3


def partitions_of(params: Mapping[str, int]) -> int:
    """Return the number of partitions that receive original messages.

    This number is also the index of the extra partition that receives the copies.
    """
    return max(1, params.get("partitions", 1))


@dataclass(frozen=True, slots=True)
class LogTransactionsWorkload(RoutedWorkload):
    """Transactions over the partitions of one topic."""

    name: ClassVar[str] = "log-transactions"
    statement = "append"  # read only by users of release 0.2
    example_cluster = "raftlog"
    route: ClassVar[str] = "log-primary"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("partitions", 4, "number of partitions to write to", minimum=1),
        small_int("bytes", 64, "minimum message size, in bytes"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "log_transactions", "outage")

    def ignores_isolation_level(self) -> bool:
        return True

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield transactions with random partitions and a random ending: commit, abort or abandon."""
        count = partitions_of(options.params)
        n = 0
        while True:
            number = unique_number(process, n)
            partitions = rng.sample(range(count), rng.randint(1, min(count, _SENDS_MAX)))
            (end,) = rng.choices(list(_ENDS), list(_ENDS.values()))
            plan = json.dumps({"number": number, "partitions": partitions, "end": end})
            yield Invocation(number, [], None, Txn(self.name, (), plan))
            n += 1
