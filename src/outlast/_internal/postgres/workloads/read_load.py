"""Workload ``read-load``: runs reporting queries on the read-only nodes.

It cycles through five queries on the soak-writer's table: the row count, the highest and lowest ID, the counts by
type, the hundred newest rows, and an aggregate over all rows. By default, a client pauses for 50 ms between
queries.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import Invocation, Options, Txn
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.soak_writer import COLUMNS, TABLE
from outlast._internal.postgres.workloads.sql import READ_BY, TxnStep
from outlast._internal.results.history.op import NONE

FUNCTION: Final = "read-load"
PAUSE_MS: Final = 50

_QUESTIONS: Final = (
    "SELECT count(*) FROM test_data",
    "SELECT json_build_array(max(id), min(id)) FROM test_data",
    "SELECT json_object_agg(operation_type, n) "
    "FROM (SELECT operation_type, count(*) AS n FROM test_data GROUP BY operation_type) AS g",
    "SELECT json_agg(id) FROM (SELECT id, test_value FROM test_data ORDER BY id DESC LIMIT 100) AS newest",
    "SELECT json_build_array(count(DISTINCT operation_type), avg(length(test_value)), min(insert_timestamp), "
    "max(update_timestamp)) FROM test_data",
)
_STEPS: Final = tuple(
    TxnStep(f"SELECT {READ_BY}, ({question})::text".encode(), ()) for question in _QUESTIONS
)


@dataclass(frozen=True, slots=True)
class ReadLoadWorkload(SqlWorkload):
    """Reads the soak writer's table, ``test_data``, on each read-only node."""

    name: ClassVar[str] = FUNCTION
    setup: ClassVar[tuple[str, ...]] = (f"CREATE TABLE IF NOT EXISTS {TABLE} {COLUMNS}",)
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("pause_ms", PAUSE_MS, "pause between a client's queries, in milliseconds"),
    )
    checkers: ClassVar[tuple[str, ...]] = ("read_errors",)
    read_function: ClassVar[str] = FUNCTION
    pinned_to_read_only: ClassVar[bool] = True

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield the queries in round-robin order."""
        while True:
            for step in _STEPS:
                yield Invocation(NONE, [], None, Txn(FUNCTION, (step,)))
