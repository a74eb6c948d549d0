"""Workload ``log-churn``: short-lived Kafka clients, each with a new producer, transactional ID and consumer group.

On new connections it writes as a new idempotent producer, writes in a transaction of a new id, and reads as the one
member of a new group. Its topic has a retention, so nothing is read back at the end: this load is for what a broker
keeps of clients that are gone, and ``log`` is for what it loses.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar

from outlast.workloads.base import Invocation, Options, unique_number
from outlast.workloads.parameters import Parameter, small_int
from outlast.workloads.routed import RoutedWorkload


@dataclass(frozen=True, slots=True)
class LogChurnWorkload(RoutedWorkload):
    """Clients that come and go. Their topic has one partition."""

    name: ClassVar[str] = "log-churn"
    _example_cluster = "raftlog"
    route: ClassVar[str] = "log-primary"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("kib", 24, "message size, in KiB"),
        small_int("retention_mib", 16, "topic retention in MiB, or 0 for no limit"),
        small_int("transactions", 1, "set to 0 if the cluster does not support transactions"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("command_outage",)

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield unique numbers, after which producers and groups are named."""
        n = 0
        while True:
            yield Invocation(unique_number(process, n), [])
            n += 1
