"""Workload ``append``: inserts uniquely numbered rows, to find committed writes that were lost.

This is the simplest workload that can detect data loss. Each operation inserts one row, in one round trip and
its own transaction. The reply identifies the node and the timeline that accepted the row. A number is never
reused, whatever the outcome of its insert.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import Any, ClassVar

from outlast._internal.drill.workloads.base import Invocation, Options, numbered_invocations
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.sql import SERVED_BY


@dataclass(frozen=True, slots=True)
class AppendWorkload(SqlWorkload):
    """Inserts unique numbers into ``outlast_append``. The upper bits of a number identify the client process."""

    name: ClassVar[str] = "append"
    tables: ClassVar[tuple[str, ...]] = ("outlast_append",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_append",
        "CREATE TABLE outlast_append (id bigint PRIMARY KEY)",
    )
    statement: ClassVar[str] = f"INSERT INTO outlast_append (id) VALUES ($1::bigint) RETURNING {SERVED_BY}"
    values_sql: ClassVar[str] = "SELECT id FROM outlast_append ORDER BY id"
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "outage", "split_brain")
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("wal_bytes", 0, "additional WAL that each write generates, in bytes", maximum=2**20),
    )

    def statement_with(self, params: Mapping[str, Any]) -> str:
        """Return the insert statement, which also generates ``wal_bytes`` of extra WAL if that parameter is set.

        The extra WAL is a logical decoding message, so that the table stays small.
        """
        if not (wal_bytes := params.get("wal_bytes")):
            return self.statement
        message = f"pg_logical_emit_message(true, 'outlast', repeat('x', {wal_bytes:d}))"
        return f"INSERT INTO outlast_append (id) SELECT $1::bigint FROM {message} RETURNING {SERVED_BY}"

    def generator(self, process: int, rng: Random, options: Options = Options()) -> Iterator[Invocation]:  # noqa: B008
        """Return inserts of ``process << 40``, ``process << 40 | 1``, and so on. Nothing is random."""
        return numbered_invocations(process)
