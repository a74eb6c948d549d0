"""Workload ``log-transactions``: Kafka transactions that consume, transform and produce messages.

It sends its number to a few partitions. It polls one of the partitions that its client owns, from the group's offset,
writes a copy of each message to one further partition, and commits the offset behind them. Most transactions commit,
some abort, and some are abandoned for a new session of the client to abort, as after a crash.

An op's payload has ``number``, ``partitions`` and ``end``; once it is answered also ``offsets``, those that were
acknowledged, and ``poll``: partition, first offset, the one after the last, and each message's offset and number.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast.workloads.base import Invocation, Options, Txn, unique_number
from outlast.workloads.parameters import Parameter, small_int
from outlast.workloads.routed import RoutedWorkload

COMMIT, ABORT, ABANDON = "commit", "abort", "abandon"
_ENDS: Final = {COMMIT: 16, ABORT: 3, ABANDON: 1}
_SENDS_MAX: Final = 3


def partitions_of(params: Mapping[str, int]) -> int:
    """Return how many partitions are sent to; it is also the number of the one that takes the copies."""
    return max(1, params.get("partitions", 1))


@dataclass(frozen=True, slots=True)
class LogTransactionsWorkload(RoutedWorkload):
    """Transactions over the partitions of one topic."""

    name: ClassVar[str] = "log-transactions"
    _example_cluster = "raftlog"
    route: ClassVar[str] = "log-primary"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("partitions", 4, "number of partitions to write to", minimum=1),
        small_int("bytes", 64, "minimum message size, in bytes"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "log_transactions", "outage")

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield transactions whose partitions and end are of rng's choice."""
        count = partitions_of(options.params)
        n = 0
        while True:
            number = unique_number(process, n)
            partitions = rng.sample(range(count), rng.randint(1, min(count, _SENDS_MAX)))
            (end,) = rng.choices(list(_ENDS), list(_ENDS.values()))
            plan = json.dumps({"number": number, "partitions": partitions, "end": end})
            yield Invocation(number, [], None, Txn(self.name, (), plan))
            n += 1
