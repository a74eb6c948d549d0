"""Counts the rows of a program's tables by their state, so that a growing backlog or failing jobs show."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Final

import psycopg

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HostError
from outlast._internal.base.secrets import redacted_log
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.postgres.application.control.trace import UNKNOWN
from outlast._internal.postgres.application.tables import PROGRAM_TABLES
from outlast._internal.postgres.application.watch import CommitWatch
from outlast._internal.postgres.servers.views import Connection, fetch_within, within
from outlast._internal.results.history.comparison import MeasureKind

_INTERVAL_S: Final = 2.0
_TIMEOUT_S: Final = 2.0
_TABLE_BYTES_MAX: Final = 2 << 20
# Without track_counts, these scans do not count as the program's reads.
_SESSION: Final = "SET track_counts = off; SET lock_timeout = '50ms'; SET jit = off"
# A row's state is whether each column is null, and the value of each flag, enum and status column. Other values, such
# as the name of a worker, may rightly change at a failover.
_COUNTING_QUERIES: Final = f"""
SELECT relid::regclass::text, pg_relation_size(relid),
       format('SELECT state, count(*) FROM (SELECT unnest(ARRAY[%s]) FROM ONLY %s) AS states (state)
               WHERE state IS NOT NULL GROUP BY 1 ORDER BY 2 DESC LIMIT 100',
              concat_ws(', ', quote_literal(''), string_agg(state, ', ')), relid::regclass)
FROM {PROGRAM_TABLES}
JOIN pg_attribute ON attrelid = relid AND attnum > 0
JOIN pg_type ON pg_type.oid = atttypid,
LATERAL (VALUES
    (CASE WHEN NOT attnotnull THEN
        format('CASE WHEN %I IS NULL THEN %L ELSE %L END', attname, ' without ' || attname, ' with ' || attname) END),
    (CASE WHEN typcategory IN ('B', 'E') OR (typcategory IN ('S', 'N') AND attname ~* '(state|status|outcome)$') THEN
        format('%L || substring(concat(%I) FROM %L)', ' with ' || attname || ' = ', attname,
               '^[[:alpha:]_ -]{{1,19}}(?![[:alnum:]])|^-?[0-9]{{1,3}}$') END)
) AS states (state)
WHERE n_tup_ins + n_tup_upd > 0
GROUP BY relid
"""


class RowCounter:
    """Counts rows on the newest primary, in the tables that are being written.

    Attributes:
        uncounted: The tables that were too large at the last count, or None if nothing could be counted since a fault.
    """

    def __init__(self, cluster: Cluster, watch: CommitWatch, secrets: Sequence[str]) -> None:
        assert isinstance(cluster, HasServers)
        self._cluster, self._watch, self._secrets = cluster, watch, secrets
        self._counts: dict[str, dict[str, int]] = {}
        self.uncounted: list[str] | None = None

    async def sample(self) -> None:
        """Count until cancelled."""
        database, terms, timeout_s = (
            self._cluster.spec.database,
            self._watch.sampler.terms,
            scaled(_TIMEOUT_S),
        )
        while True:
            term = terms[-1]
            with contextlib.suppress(psycopg.Error, OSError, HostError):
                connection = await self._cluster.connect(term.node, database=database, timeout_s=timeout_s)
                try:
                    connection.prepare_threshold = 1
                    await within(connection, connection.execute(_SESSION), timeout_s)
                    while term is terms[-1]:
                        with contextlib.suppress(psycopg.errors.LockNotAvailable):
                            await self._count(connection, timeout_s)
                        await asyncio.sleep(_INTERVAL_S)
                finally:
                    await connection.close()
            self.uncounted = None
            await asyncio.sleep(_INTERVAL_S)

    async def _count(self, connection: Connection, timeout_s: float) -> None:
        too_large = []
        for table, size, query in await fetch_within(connection, _COUNTING_QUERIES, timeout_s):
            if size is None or not self._watch.tables.is_programs(table):
                continue
            if size > _TABLE_BYTES_MAX:
                too_large.append(table)

                self._counts[table] = dict.fromkeys(self._counts.get(table, ()), UNKNOWN)
            else:
                rows = await fetch_within(connection, query, timeout_s)
                self._counts[table] = {
                    table + redacted_log(state, self._secrets): count for state, count in rows
                }
        levels = {name: count for counts in self._counts.values() for name, count in counts.items()}
        self._watch.trace.set_levels(MeasureKind.ROWS, now_ns(), levels)
        self.uncounted = too_large
