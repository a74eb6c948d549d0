"""Workload ``log-churn``: short-lived Kafka clients, each with a new producer, transactional ID and consumer group.

Each operation opens new connections. By default, it writes as a new idempotent producer, writes in a transaction with
a new id, and reads as the only member of a new group. Retention can delete messages, so nothing is read back
at the end. This workload tests what state a broker accumulates for departed clients. Use ``log`` to test for
data loss.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar

from outlast._internal.drill.workloads.base import Invocation, Options, unique_number
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.drill.workloads.routed import RoutedWorkload


@dataclass(frozen=True, slots=True)
class LogChurnWorkload(RoutedWorkload):
    """Short-lived clients on a topic with one partition."""

    name: ClassVar[str] = "log-churn"
    statement = "append"  # read only by users of release 0.2
    example_cluster = "raftlog"
    route: ClassVar[str] = "log-primary"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("kib", 24, "message size, in KiB"),
        small_int("retention_mib", 16, "topic retention in MiB, or 0 for no limit"),
        small_int("transactions", 1, "set to 0 if the cluster does not support transactions"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("command_outage",)

    def ignores_isolation_level(self) -> bool:
        return True

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield unique numbers, from which the client derives its transactional ids and group names."""
        n = 0
        while True:
            yield Invocation(unique_number(process, n), [])
            n += 1
