"""Workload ``log-churn``: each op is a client that a broker has never seen, and will never see again.

On new connections it writes as a new idempotent producer, writes in a transaction of a new id, and reads as the one
member of a new group. Its topic has a retention, so nothing is read back at the end: this load is for what a broker
keeps of clients that are gone, and ``log`` is for what it loses.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import ClassVar

from outlast.workloads.base import Invocation, Options, unique_number


@dataclass(frozen=True, slots=True)
class LogChurnWorkload:
    """Clients that come and go. kib: of a message. retention_mib: of the topic's one partition, 0 for no limit.

    transactions: 0 for a cluster that has none.
    """

    name: ClassVar[str] = "log-churn"
    route: ClassVar[str] = "log-primary"
    tables: ClassVar[tuple[str, ...]] = ()
    setup: ClassVar[tuple[str, ...]] = ()
    statement: ClassVar[str] = "append"
    values_sql: ClassVar[str] = ""
    params: ClassVar[Mapping[str, int]] = {"kib": 24, "retention_mib": 16, "transactions": 1}
    checkers: ClassVar[tuple[str, ...]] = ("command_outage",)

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield unique numbers, after which producers and groups are named."""
        n = 0
        while True:
            yield Invocation(unique_number(process, n), [])
            n += 1
