"""Workload ``rw-register``: transactions that write unique values and read them, checked for isolation anomalies.

It reveals less than ``list-append``, because a write overwrites the earlier values, but it is closer to what
most applications do. Source: Kingsbury and Alvaro, "Elle" (VLDB 2021).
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

WRITE: Final = (
    "INSERT INTO {table} (key, value) VALUES ($1::bigint, $2::bigint) "
    f"ON CONFLICT (key) DO UPDATE SET value = excluded.value RETURNING {SERVED_BY}"
)
READ: Final = f"SELECT {READ_BY}, (SELECT value FROM {{table}} WHERE key = $1::bigint)"
_WRITE: Final = WRITE.format(table="outlast_rw_register").encode()
_READ: Final = READ.format(table="outlast_rw_register").encode()


@dataclass(frozen=True, slots=True)
class RwRegisterWorkload(SqlWorkload):
    """Writes unique values to registers in ``outlast_rw_register``, which has one row for each register."""

    name: ClassVar[str] = "rw-register"
    tables: ClassVar[tuple[str, ...]] = ("outlast_rw_register",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_rw_register",
        "CREATE TABLE outlast_rw_register (key bigint PRIMARY KEY, value bigint NOT NULL)",
    )
    parameters: ClassVar[tuple[Parameter, ...]] = PARAMETERS
    checkers: ClassVar[tuple[str, ...]] = ("rw_register",)
    read_function: ClassVar[str] = "txn"

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield transactions that write and read the currently active keys."""
        return micro_op_calls(process, rng, options, "w", _step, _value)


def _step(f: str, key: int, value: int) -> TxnStep:
    return (
        TxnStep(_READ, (number(key),))
        if f == "r"
        else TxnStep(_WRITE, (number(key), number(value)), needed=True)
    )


def _value(answer: bytes | None) -> int | None:
    return None if answer is None else int(answer)
