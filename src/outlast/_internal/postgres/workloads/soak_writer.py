"""Workload ``soak-writer``: inserts batches of rows and updates older ones, recording the committed content.

Every 500 ms, it inserts a batch of ten rows with the values ``write_batch_N-row_i``. Row i of batch N has the
number 10 · N + i. After every five of its batches, a client updates the five oldest rows whose type is still INSERT.

An insert returns the row's ID and two hashes of what the server stored. The *fixed hash* covers the columns
that never change (ID, value and insert time). The *state hash* covers those that an update changes (type and
update time). An update returns the same for each of its rows, and also the previous state hash. Each row
therefore has an unbroken chain of acknowledged contents, and any other change to it, on any node, breaks the
chain.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import PROCESS_SHIFT, Answers, Invocation, Options, Txn
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.soak_rows import (
    BATCH_ROWS,
    INSERT,
    UPDATE,
    UPDATE_ROWS,
    row_name,
)
from outlast._internal.postgres.workloads.sql import SERVED_BY, TxnStep
from outlast._internal.results.history.op import NONE, NOT_OURS

TABLE: Final = "test_data"
BATCHES_PER_UPDATE: Final = 5
BATCH_S: Final = 0.5
_CYCLE_OPS: Final = BATCHES_PER_UPDATE * BATCH_ROWS + 1

COLUMNS: Final = (
    "(id SERIAL PRIMARY KEY, test_value VARCHAR(255), insert_timestamp TIMESTAMP DEFAULT NOW(), "
    "update_timestamp TIMESTAMP DEFAULT NOW(), operation_type VARCHAR(20) DEFAULT 'INSERT')"
)

# The columns' hashes are chained: each is the seed of the next. Hashing the whole row with hash_record_extended
# would need PostgreSQL 14.
FIXED_HASH: Final = (
    "hashint4extended(t.id, hashtextextended(coalesce(t.test_value, ''), "
    "coalesce(timestamp_hash_extended(t.insert_timestamp, 0), 0)))"
)
"""SQL for the hash of the columns that never change, in the table with the alias ``t``."""

STATE_HASH: Final = (
    "hashtextextended(coalesce(t.operation_type, ''), "
    "coalesce(timestamp_hash_extended(t.update_timestamp, 0), 0))"
)
"""SQL for the hash of the columns that an update changes. It also handles NULL values."""

NUMBER_SQL: Final = (
    "CASE WHEN t.test_value ~ '^write_batch_[0-9]{1,15}-row_[0-9]$' THEN "
    f"split_part(split_part(t.test_value, '_', 3), '-', 1)::bigint * {BATCH_ROWS} + "
    f"split_part(t.test_value, '_', 4)::bigint ELSE {NOT_OURS} END"
)
"""SQL for the number of a row in ``t``, or -1 for a value that the writer did not write."""

UPDATED_US_SQL: Final = (
    "CASE t.operation_type WHEN 'INSERT' THEN 0 "
    "WHEN 'UPDATE' THEN coalesce((extract(epoch FROM t.update_timestamp) * 1000000)::bigint, -1) ELSE -1 END"
)
"""SQL for a row's update time in µs since 1970: 0 if the row is still of type INSERT, and -1 if it is invalid."""

_INSERT: Final = (
    f"INSERT INTO {TABLE} AS t (test_value, operation_type) VALUES ($1, 'INSERT') "
    f"RETURNING {SERVED_BY}, json_build_array(t.id, {FIXED_HASH}::text, {STATE_HASH}::text)::text"
).encode()
_UPDATE: Final = (
    f"WITH old AS (SELECT t.id, {STATE_HASH} AS state FROM {TABLE} AS t WHERE t.operation_type = 'INSERT' "
    f"ORDER BY t.id LIMIT {UPDATE_ROWS} FOR UPDATE SKIP LOCKED), "
    f"done AS (UPDATE {TABLE} AS t SET operation_type = 'UPDATE', update_timestamp = now() FROM old "
    "WHERE t.id = old.id "
    f"RETURNING t.id, {NUMBER_SQL} AS number, {FIXED_HASH} AS fixed, old.state AS before, {STATE_HASH} AS after) "
    f"SELECT {SERVED_BY}, coalesce(json_agg(json_build_array(id, number, fixed::text, before::text, after::text)), "
    "'[]')::text FROM done"
).encode()


@dataclass(frozen=True, slots=True)
class SoakWriterWorkload(SqlWorkload):
    """Inserts and updates rows in ``test_data``, and records the expected contents of each row."""

    name: ClassVar[str] = INSERT
    tables: ClassVar[tuple[str, ...]] = (TABLE,)
    setup: ClassVar[tuple[str, ...]] = (
        f"DROP TABLE IF EXISTS {TABLE}",
        f"CREATE TABLE {TABLE} {COLUMNS}",
        f"CREATE INDEX idx_test_timestamp ON {TABLE}(insert_timestamp)",
        # Without this index, the update would scan all updated rows before it finds the oldest INSERT rows.
        f"CREATE INDEX idx_test_not_updated ON {TABLE}(id) WHERE operation_type = 'INSERT'",
    )
    values_sql: ClassVar[str] = f"SELECT {NUMBER_SQL} AS number FROM {TABLE} AS t ORDER BY 1"
    rows_sql: ClassVar[str] = (
        f"SELECT u.v FROM {TABLE} AS t, LATERAL unnest(ARRAY[t.id::bigint, {NUMBER_SQL}, {FIXED_HASH}, "
        f"{STATE_HASH}, {UPDATED_US_SQL}]) WITH ORDINALITY AS u(v, place) ORDER BY t.id, u.place"
    )
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "outage", "split_brain", "rows_as_acked")
    other_functions: ClassVar[tuple[str, ...]] = (UPDATE,)
    rate_per_s: ClassVar[float] = _CYCLE_OPS / (BATCHES_PER_UPDATE * BATCH_S)

    row_name = staticmethod(row_name)

    def due_s(self, number: int) -> float:
        """Return when an operation is due, in seconds since the start.

        Operations are due in groups of ten. Every fifth group has one more, to make room for an update.
        """
        cycle, place = divmod(number, _CYCLE_OPS)
        return (cycle * BATCHES_PER_UPDATE + min(place // BATCH_ROWS, BATCHES_PER_UPDATE - 1)) * BATCH_S

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield inserts and updates.

        The batches are assigned to the clients in round-robin order. The worker also has one extra process ID, which
        stands for the operations that no client was free to send. The inserts of that extra process get numbers that
        no real row has.
        """
        turn = process - options.first_process
        batch = turn + 1
        while True:
            for row in range(BATCH_ROWS):
                number = batch * BATCH_ROWS + row
                if turn < options.clients:
                    value = row_name(number).encode()
                    yield Invocation(
                        number,
                        [],
                        None,
                        Txn(INSERT, (TxnStep(_INSERT, (value,), needed=True),), None, _first_answer),
                    )
                else:  # A placeholder for an unsent operation, whose number must not match any row's.
                    yield Invocation(process << PROCESS_SHIFT | number, [], None, Txn(INSERT, ()))
            batch += options.clients
            if (batch - turn - 1) // options.clients % BATCHES_PER_UPDATE == 0:
                yield Invocation(NONE, [], None, Txn(UPDATE, (TxnStep(_UPDATE, ()),), None, _first_answer))


def _first_answer(answers: Answers) -> str | None:
    return None if answers[0] is None else answers[0].decode()
