"""Workload ``log-group``: producers append to a log while a consumer group reads it.

A member's operation is a ``take``, which reads the next messages of one of its partitions and commits the
offset after them. The messages count as read once the commit is acknowledged. Each message must be read by
exactly one member, however often the group rebalances.

The value of a take that read something is ``[partition, first offset, next offset, message numbers, generation]``.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import Invocation, Options, Txn, unique_number
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.drill.workloads.routed import RoutedWorkload

TAKE: Final = "take"


def members_of(params: Mapping[str, int], clients: int) -> int:
    """Return how many of the clients are group members. At least one client remains a producer."""
    return min(params.get("members", 0), clients - 1)


@dataclass(frozen=True, slots=True)
class LogGroupWorkload(RoutedWorkload):
    """Appends unique numbers and consumes them in a group."""

    name: ClassVar[str] = "log-group"
    statement = "append"  # read only by users of release 0.2
    example_cluster = "raftlog"
    route: ClassVar[str] = "log-primary"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("members", 5, "number of clients that are members of the consumer group"),
        small_int("partitions", 10, "number of partitions to write to", minimum=1),
        small_int("bytes", 64, "minimum message size, in bytes"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "log_order", "group_reads", "outage")
    read_function: ClassVar[str] = TAKE

    def ignores_isolation_level(self) -> bool:
        return True

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield takes for a group member, and appends to random partitions for a producer."""
        takes = process - options.first_process < members_of(options.params, options.clients)
        partitions = max(1, options.params.get("partitions", 1))
        n = 0
        while True:
            number = unique_number(process, n)
            if takes:
                yield Invocation(number, [], None, Txn(TAKE, ()))
            else:
                yield Invocation(number, [], rng.randrange(partitions))
            n += 1
