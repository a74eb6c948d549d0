"""Workload ``list-append``: transactions that append to lists and read them, checked for isolation anomalies.

This is the most sensitive isolation test. A list shows the order of all writes to it, so the checker can infer
the dependencies between transactions. Source: Kingsbury and Alvaro, "Elle" (VLDB 2021).
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import Invocation, Options
from outlast._internal.drill.workloads.parameters import Parameter
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.micro_ops import PARAMETERS, micro_op_calls, number
from outlast._internal.postgres.workloads.sql import READ_BY, SERVED_BY, TxnStep

_APPEND: Final = (
    "INSERT INTO outlast_list_append AS old (key, elements) VALUES ($1::bigint, ARRAY[$2::bigint]) "
    f"ON CONFLICT (key) DO UPDATE SET elements = old.elements || excluded.elements RETURNING {SERVED_BY}"
).encode()
_READ: Final = f"SELECT {READ_BY}, (SELECT elements FROM outlast_list_append WHERE key = $1::bigint)".encode()


@dataclass(frozen=True, slots=True)
class ListAppendWorkload(SqlWorkload):
    """Appends unique elements to lists in ``outlast_list_append``, which has one row for each list."""

    name: ClassVar[str] = "list-append"
    tables: ClassVar[tuple[str, ...]] = ("outlast_list_append",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_list_append",
        "CREATE TABLE outlast_list_append (key bigint PRIMARY KEY, elements bigint[] NOT NULL)",
    )
    parameters: ClassVar[tuple[Parameter, ...]] = PARAMETERS
    checkers: ClassVar[tuple[str, ...]] = ("list_append",)
    read_function: ClassVar[str] = "txn"

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield transactions that append to and read the currently active keys."""
        return micro_op_calls(process, rng, options, "append", _step, _elements)


def _step(f: str, key: int, value: int) -> TxnStep:
    return (
        TxnStep(_READ, (number(key),))
        if f == "r"
        else TxnStep(_APPEND, (number(key), number(value)), needed=True)
    )


def _elements(answer: bytes | None) -> list[int]:
    """Parse a PostgreSQL array such as ``{1,2,3}``. A key without a row is an empty list."""
    return [int(each) for each in (answer or b"{}")[1:-1].split(b",") if each]
