"""Workload ``transactions``: short single-row transactions, to measure throughput.

Each row has a unique transaction ID, some data, and the name of the node that accepted it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import Invocation, Options, numbered_invocations
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.sql import SERVED_BY

TABLE: Final = "ha_test_transactions"
_PREFIX: Final = "outlast-"
_DATA: Final = "x" * 100


@dataclass(frozen=True, slots=True)
class TransactionsWorkload(SqlWorkload):
    """Inserts rows with unique ids into ``ha_test_transactions``."""

    name: ClassVar[str] = "transactions"
    tables: ClassVar[tuple[str, ...]] = (TABLE,)
    setup: ClassVar[tuple[str, ...]] = (
        f"CREATE TABLE IF NOT EXISTS {TABLE} (id serial PRIMARY KEY, transaction_id varchar(100) UNIQUE, data text, "
        "created_at timestamp DEFAULT now(), node_name varchar(100))",
        f"DELETE FROM {TABLE} WHERE transaction_id LIKE '{_PREFIX}%'",
    )
    statement: ClassVar[str] = (
        f"INSERT INTO {TABLE} (transaction_id, data, node_name) "
        f"VALUES ('{_PREFIX}' || $1::bigint, '{_DATA}', current_setting('outlast.node', true)) RETURNING {SERVED_BY}"
    )
    values_sql: ClassVar[str] = (
        f"SELECT substr(transaction_id, {len(_PREFIX) + 1})::bigint AS number FROM {TABLE} "
        f"WHERE transaction_id ~ '^{_PREFIX}[0-9]{{1,18}}$' ORDER BY 1"
    )
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "outage", "split_brain")

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Return inserts of unique numbers."""
        return numbered_invocations(process)
