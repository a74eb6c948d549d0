"""Determines a standby's timeline without pg_stat_wal_receiver, which hides it from unprivileged users.

The control file also has the timeline, but it can be minutes out of date. Instead, the probe of each primary
inserts its timeline into a table in the workload's schema. A standby on which that row is visible has replayed
WAL from that timeline.
"""

from __future__ import annotations

import contextlib
from dataclasses import replace
from typing import Final

import psycopg

from outlast._internal.postgres.servers.views import Connection, ServerView

TIMELINE_TABLE: Final = "outlast_timelines"
SEES_REPLICATION: Final = "pg_has_role('pg_read_all_stats', 'USAGE')"
"""SQL for whether the statistics views show this user the WAL senders and the WAL receiver."""


async def sees_replication(connection: Connection) -> bool:
    """Return whether the user can see replication statistics. Raises psycopg.Error."""
    return await _value(connection, f"SELECT ({SEES_REPLICATION})::int") == 1


async def with_marked_timeline(connection: Connection, seen: ServerView) -> ServerView:
    """Insert a primary's timeline into ``TIMELINE_TABLE``, or correct a standby's timeline from that table.

    For a standby, the result is ``seen`` with its timeline raised to the newest one that is visible in the table.
    For a primary, it is ``seen`` unchanged. Raises psycopg.Error.
    """
    # Ignore these errors: the table exists only while a workload runs, and a primary may have been made
    # read-only.
    with contextlib.suppress(
        psycopg.ProgrammingError, psycopg.errors.ReadOnlySqlTransaction, psycopg.errors.SerializationFailure
    ):
        if seen.timeline and await _value(
            connection, f"SELECT (to_regclass('{TIMELINE_TABLE}') IS NOT NULL)::int"
        ):
            marked = await _value(connection, f"SELECT max(timeline) FROM {TIMELINE_TABLE}")
            if seen.in_recovery:
                return replace(seen, timeline=max(seen.timeline, marked))
            if marked < seen.timeline:
                await connection.execute(f"INSERT INTO {TIMELINE_TABLE} VALUES (%s)", (seen.timeline,))
    return seen


async def _value(connection: Connection, query: str) -> int:
    row = await (await connection.execute(query.encode())).fetchone()
    return int(row[0] or 0) if row else 0
