"""Samples a PostgreSQL server with a single query, which works on both a primary and a standby.

Active queries are classified as reads or writes by their first keyword in pg_stat_activity, which members of
pg_monitor can see. Counters are summed over all databases, except table counters, which cover only the
database that the exporter is connected to.

PostgreSQL counts every probe as a commit, whether it comes from Outlast, a cluster manager or another exporter. The
load charts therefore count transaction IDs, which only a transaction that writes is given.

Source: PostgreSQL manual, "The Cumulative Statistics System".
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.postgres.servers.views import CURRENT_TIMELINE, LSN
from outlast._internal.postgres.servers.wal_consumers import STANDBYS

_IS_LOAD: Final = """state = 'active' AND usename <> 'outlast_monitor' AND application_name !~ '^(Patroni|repmgrd)'
AND query !~ 'pg_stat_replication|synchronous_standby_names'"""
"""SQL for whether a row of pg_stat_activity is an active query other than a probe."""

QUERY: Final = f"""
SELECT pg_is_in_recovery(),
       {CURRENT_TIMELINE},
       ({LSN} - '0/0'::pg_lsn)::int8,
       (SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'),
       (SELECT coalesce(json_agg(json_build_array(application_name, client_addr, state, sync_state,
               (pg_current_wal_lsn() - replay_lsn)::int8)), '[]')
        FROM {STANDBYS} AS standbys WHERE NOT pg_is_in_recovery()),
       (SELECT coalesce(json_agg(json_build_array(slot_name, active,
               ({LSN} - restart_lsn)::int8)), '[]')
        FROM pg_replication_slots),
       backends.total, backends.reading, backends.writing, backends.idle_in_transaction,
       bases.inserted, bases.updated, bases.deleted, bases.committed, bases.rolled_back, tables.scans,
       tables.rows_read, current_setting('max_connections')::int,
       CASE WHEN NOT pg_is_in_recovery() THEN txid_snapshot_xmax(txid_current_snapshot()) END
FROM (SELECT count(*) AS total,
             count(*) FILTER (WHERE {_IS_LOAD} AND query ~* '^\\s*(select|with|table|values|fetch|copy .* to)')
               AS reading,
             count(*) FILTER (WHERE state = 'active'
                              AND query ~* '^\\s*(insert|update|delete|merge|truncate|commit|end|copy .* from)')
               AS writing,
             count(*) FILTER (WHERE state LIKE 'idle in transaction%') AS idle_in_transaction
      FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()) AS backends,
     (SELECT sum(tup_inserted)::int8 AS inserted, sum(tup_updated)::int8 AS updated, sum(tup_deleted)::int8 AS deleted,
             sum(xact_commit)::int8 AS committed, sum(xact_rollback)::int8 AS rolled_back
      FROM pg_stat_database) AS bases,
     (SELECT coalesce(sum(seq_scan), 0)::int8 AS scans,
             coalesce(sum(seq_tup_read + coalesce(idx_tup_fetch, 0)), 0)::int8 AS rows_read
      FROM pg_stat_user_tables) AS tables
"""


@dataclass(frozen=True, slots=True)
class StandbySample:
    """A row of pg_stat_replication. ``lag_bytes`` is the replay lag, or None if the standby has not reported it."""

    name: str
    address: str
    state: str
    sync: str
    lag_bytes: int | None


@dataclass(frozen=True, slots=True)
class SlotSample:
    """A replication slot. ``retained_bytes`` is the WAL that it retains, or None if it reserves none."""

    name: str
    is_active: bool
    retained_bytes: int | None


@dataclass(frozen=True, slots=True)
class NodeSample:
    """One sample of a server. Counters are PostgreSQL's cumulative values.

    Attributes:
        timeline: The current timeline, or 0 on a standby that is not streaming.
        lsn: The write position on a primary, or the replay position on a standby, in bytes.
        write_transactions: How many transactions and subtransactions have written, or None on a standby.
    """

    in_recovery: bool
    timeline: int
    lsn: int
    is_streaming: bool
    standbys: tuple[StandbySample, ...]
    slots: tuple[SlotSample, ...]
    connections: int
    reading: int
    writing: int
    idle_in_transaction: int
    inserted: int
    updated: int
    deleted: int
    committed: int
    rolled_back: int
    sequential_scans: int
    rows_read: int
    connections_max: int
    write_transactions: int | None = None

    def standby(self, name: str, address: str) -> StandbySample | None:
        """Return a node's row in pg_stat_replication. Some managers choose their own application names."""
        for row in self.standbys:
            if row.name == name:
                return row
        return next((row for row in self.standbys if address and row.address == address), None)


def sample_of(row: tuple[Any, ...]) -> NodeSample:
    """Convert a result row of ``QUERY`` to a sample."""
    standbys = tuple(
        StandbySample(name, address or "", state, sync, lag) for name, address, state, sync, lag in row[4]
    )
    slots = tuple(SlotSample(name, active, retained) for name, active, retained in row[5])
    return NodeSample(row[0], row[1] or 0, row[2] or 0, row[3] > 0, standbys, slots, *row[6:])
