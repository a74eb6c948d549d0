"""A standby's timeline for a user without pg_monitor, to whom pg_stat_wal_receiver shows nothing.

The control file has the timeline too, but may be minutes behind. So the probe of each primary writes its timeline into
a table of the load's schema. A standby that shows the row has replayed WAL of that timeline.
"""

from __future__ import annotations

import contextlib
from dataclasses import replace
from typing import Final

import psycopg

from outlast.plugins.postgres.servers.views import Connection, ServerView

TIMELINE_TABLE: Final = "outlast_timelines"
SEES_REPLICATION: Final = "pg_has_role('pg_read_all_stats', 'USAGE')"
"""SQL for whether the statistics views show this user the WAL senders and the WAL receiver."""


async def sees_replication(connection: Connection) -> bool:
    """Return whether the user is shown how servers replicate. Raises psycopg.Error."""
    return await _value(connection, f"SELECT ({SEES_REPLICATION})::int") == 1


async def with_marked_timeline(connection: Connection, seen: ServerView) -> ServerView:
    """Mark a primary's timeline, or return a standby with the newest that it has replayed. Raises psycopg.Error."""
    # The table exists only during a load, and a primary may have been made read-only.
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
