"""Workload ``counter``: increments and reads a counter, and checks each read against the increments."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import Answers, Invocation, Options, Txn
from outlast._internal.drill.workloads.parameters import Parameter
from outlast._internal.postgres.workloads.base import READERS, SqlWorkload
from outlast._internal.postgres.workloads.micro_ops import number
from outlast._internal.postgres.workloads.sql import READ_BY, SERVED_BY, TxnStep
from outlast._internal.results.history.op import NONE

AMOUNT_MAX: Final = 5

_ADD: Final = f"UPDATE outlast_counter SET value = value + $1::bigint RETURNING {SERVED_BY}".encode()
_READ: Final = f"SELECT {READ_BY}, (SELECT value FROM outlast_counter)".encode()


@dataclass(frozen=True, slots=True)
class CounterWorkload(SqlWorkload):
    """Adds to the only row of ``outlast_counter``."""

    name: ClassVar[str] = "counter"
    tables: ClassVar[tuple[str, ...]] = ("outlast_counter",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_counter",
        "CREATE TABLE outlast_counter (value bigint NOT NULL)",
        "INSERT INTO outlast_counter VALUES (0)",
    )
    parameters: ClassVar[tuple[Parameter, ...]] = (READERS,)
    checkers: ClassVar[tuple[str, ...]] = ("counter_bounds",)
    read_function: ClassVar[str] = "read"

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield increments and reads with equal probability, or only reads for a read-only client."""
        while True:
            if options.reads_only or rng.random() < 0.5:
                yield Invocation(NONE, [], None, Txn("read", (TxnStep(_READ, ()),), None, _read))
            else:
                amount = rng.randint(1, AMOUNT_MAX)
                yield Invocation(
                    amount, [], None, Txn("add", (TxnStep(_ADD, (number(amount),), needed=True),))
                )


def _read(answers: Answers) -> int:
    return int(answers[0] or 0)
