"""Workload ``set``: adds unique elements to a set and reads it, to find lost elements and stale reads."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import Answers, Invocation, Options, Txn, small_number
from outlast._internal.drill.workloads.parameters import Parameter
from outlast._internal.postgres.workloads.base import READERS, SqlWorkload
from outlast._internal.postgres.workloads.micro_ops import number
from outlast._internal.postgres.workloads.sql import PLAIN_READ_BY, SERVED_BY, TxnStep
from outlast._internal.results.history.op import NONE

READ_SHARE: Final = 0.05
"""The fraction of operations that are reads. It is small because each read returns the entire set."""

_ADD: Final = f"INSERT INTO outlast_set VALUES ($1::bigint) RETURNING {SERVED_BY}".encode()
_READ: Final = f"SELECT {PLAIN_READ_BY}, (SELECT array_agg(element) FROM outlast_set)".encode()


@dataclass(frozen=True, slots=True)
class SetWorkload(SqlWorkload):
    """Adds elements to ``outlast_set``, one row each."""

    name: ClassVar[str] = "set"
    tables: ClassVar[tuple[str, ...]] = ("outlast_set",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_set",
        "CREATE TABLE outlast_set (element bigint PRIMARY KEY)",
    )
    values_sql: ClassVar[str] = "SELECT element FROM outlast_set ORDER BY 1"
    parameters: ClassVar[tuple[Parameter, ...]] = (READERS,)
    checkers: ClassVar[tuple[str, ...]] = ("set_full",)
    read_function: ClassVar[str] = "read"
    write_function: ClassVar[str] = "add"

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield adds, with occasional reads."""
        n = 0
        while True:
            if options.reads_only or rng.random() < READ_SHARE:
                yield Invocation(NONE, [], None, Txn("read", (TxnStep(_READ, ()),), None, _read))
            else:
                n += 1
                value = small_number(process, n)
                yield Invocation(value, [], None, Txn("add", (TxnStep(_ADD, (number(value),), needed=True),)))


def _read(answers: Answers) -> str:
    """Convert a PostgreSQL array such as ``{1,2}`` to JSON, ``[1,2]``."""
    return f"[{(answers[0] or b'{}')[1:-1].decode()}]"
