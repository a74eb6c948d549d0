"""Workload ``append``: inserts uniquely numbered rows, to find committed writes that were lost.

This is the simplest workload that can detect data loss. Each operation inserts one row, in one round trip and
its own transaction. The reply identifies the node and the timeline that accepted the row. A number is never
reused, whatever the outcome of its insert.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar

from outlast.plugins.postgres.workloads.base import SqlWorkload
from outlast.plugins.postgres.workloads.sql import SERVED_BY
from outlast.workloads.base import Invocation, Options, numbered_invocations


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

    def generator(self, process: int, rng: Random, options: Options = Options()) -> Iterator[Invocation]:  # noqa: B008
        """Return inserts of ``process << 40``, ``process << 40 | 1``, and so on. Nothing is random."""
        return numbered_invocations(process)
