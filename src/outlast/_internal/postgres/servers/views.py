"""The SQL that probes a PostgreSQL server: its role, timeline, position, standbys and slots.

A probe normally takes one round trip, and works on a primary and on a standby. Source: PostgreSQL manual,
"System Administration Functions" and "The Cumulative Statistics System".
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import Coroutine, Sequence
from dataclasses import dataclass
from typing import Any, Final, TypeVar, cast

import psycopg

from outlast._internal.base.units import parse_lsn
from outlast._internal.postgres.servers.restricted_functions import (
    POSITIONS,
    TIMELINES,
    allowed_rows,
    known_refused,
)
from outlast._internal.postgres.servers.wal_consumers import STANDBYS

T = TypeVar("T")

WRITTEN_TIMELINE: Final = "('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int"
_STREAMED_TIMELINE: Final = "(SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming')"

# On a primary, the timeline comes from the current WAL file. On a standby, it comes from the WAL receiver, or
# from the minimum recovery point in the control file if the standby is not streaming.
TIMELINE: Final = f"""
       CASE WHEN pg_is_in_recovery()
            THEN coalesce({_STREAMED_TIMELINE},
                          (SELECT min_recovery_end_timeline FROM pg_control_recovery()),
                          (SELECT timeline_id FROM pg_control_checkpoint()))
            ELSE {WRITTEN_TIMELINE}
       END"""

CURRENT_TIMELINE: Final = (
    f"CASE WHEN pg_is_in_recovery() THEN {_STREAMED_TIMELINE} ELSE {WRITTEN_TIMELINE} END"
)
"""SQL for the timeline without the control file, which lags. It is NULL on a standby that is not streaming."""

LSN: Final = """
CASE WHEN pg_is_in_recovery() THEN coalesce(pg_last_wal_replay_lsn(), '0/0') ELSE pg_current_wal_lsn() END
"""
"""SQL for a server's position: written on a primary, replayed on a standby."""

REPLAY_PAUSED: Final = "CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END"
"""SQL for whether a server is a standby whose replay is paused."""

IS_STANDBY: Final = "SELECT pg_is_in_recovery()"
IS_PRIMARY: Final = "SELECT NOT pg_is_in_recovery()"

_SERVER: Final = (
    f"SELECT pg_is_in_recovery(), {TIMELINE}, ({LSN})::text, current_setting('synchronous_standby_names')"
)

HELD_LSN: Final = """
CASE WHEN pg_is_in_recovery() THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(), '0/0')
     ELSE pg_current_wal_lsn() END
"""
"""SQL for the position up to which a server has WAL. On a standby, this includes WAL that is not replayed yet."""

RECEIVED: Final = f"SELECT ({TIMELINE})::int, ({HELD_LSN})::text"

COMMIT_SETTING: Final = (
    "SELECT setting FROM pg_file_settings WHERE name = 'synchronous_commit' AND applied "
    "ORDER BY seqno DESC LIMIT 1"
)
"""SQL for synchronous_commit in the configuration files.

The session's value would be misleading, because Outlast's own sessions override it.
"""

STANDBY_NAMES: Final = "SELECT current_setting('synchronous_standby_names')"
SYSTEM_ID: Final = "SELECT system_identifier::text FROM pg_control_system()"
SLOT_NAMES: Final = "SELECT slot_name::text FROM pg_replication_slots"
FSYNC: Final = "SELECT current_setting('fsync')"
CLOCK: Final = "SELECT extract(epoch FROM clock_timestamp())::float8"

_STANDBYS: Final = f"""
SELECT r.application_name, r.state, r.sync_state,
       extract(epoch FROM r.write_lag)::float8, extract(epoch FROM r.flush_lag)::float8,
       extract(epoch FROM r.replay_lag)::float8,
       (CASE WHEN pg_is_in_recovery() THEN coalesce(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
             ELSE pg_current_wal_lsn() END - r.replay_lsn)::int8,
       coalesce(s.active, false), host(r.client_addr)
FROM {STANDBYS} r
LEFT JOIN pg_replication_slots s ON s.active_pid = r.pid
"""

# Timeline 1 has no history file, so this query must not be run for it.
_TIMELINE_HISTORY: Final = (
    "SELECT pg_read_file('pg_wal/' || lpad(upper(to_hex(%s::int)), 8, '0') || '.history')"
)


@dataclass(frozen=True, slots=True)
class ServerView:
    """The state that a server reports about itself.

    Attributes:
        timeline: The current timeline, or 0 if the server denies access to it.
        lsn: The WAL position in bytes that a primary has written or a standby has replayed, or 0 if the server
            denies access to it.
        standby_names: The value of synchronous_standby_names.
    """

    in_recovery: bool
    timeline: int
    lsn: int
    standby_names: str = ""

    @property
    def has_position(self) -> bool:
        """Whether both the timeline and the LSN are known."""
        return bool(self.timeline and self.lsn)


@dataclass(frozen=True, slots=True)
class StandbyView:
    """The state that a server reports for a standby that streams from it.

    The lags are relative to that server. The lags in seconds become None once replication has been idle for a while.

    Attributes:
        name: The standby's application_name.
        address: The standby's client address, or None for a Unix socket.
    """

    name: str
    state: str
    sync: str
    write_lag_s: float | None
    flush_lag_s: float | None
    replay_lag_s: float | None
    lag_bytes: int | None
    slot_active: bool
    address: str | None


Connection = psycopg.AsyncConnection[tuple[Any, ...]]
"""An asynchronous psycopg connection that returns rows as tuples."""


async def connect(
    port: int, *, database: str, user: str, password: str, timeout_s: float, application: str = "outlast"
) -> Connection:
    """Connect to a published port, in autocommit mode and with a statement timeout. Raises psycopg.Error."""
    return await psycopg.AsyncConnection.connect(
        host="127.0.0.1",
        port=port,
        dbname=database,
        user=user,
        password=password,
        connect_timeout=max(2, int(timeout_s)),
        application_name=application,
        # Never verify the certificate, whatever the user's libpq settings are. Probes must be able to reach a
        # server whose certificate is invalid.
        sslmode="prefer",
        sslrootcert="/nonexistent",
        options=f"-c statement_timeout={int(timeout_s * 1000)} -c synchronous_commit=local",
        autocommit=True,
        prepare_threshold=None,
    )


async def within(connection: Connection, work: Coroutine[Any, Any, T], timeout_s: float) -> T:
    """Await ``work``, which uses the connection, with a timeout that holds even if the server is unresponsive.

    When a query is cancelled, psycopg waits up to five seconds for the server to acknowledge that, and a dead
    server never does. This function shuts the socket down instead, so that psycopg sees a closed connection.

    Raises:
        TimeoutError: The work took longer than ``timeout_s``. The connection is unusable afterwards.
        psycopg.Error: The work failed.
    """
    task = asyncio.ensure_future(work)
    # Retrieve the task's exception. If the caller is cancelled, nothing else does, and asyncio would log it.
    task.add_done_callback(lambda done: done.cancelled() or done.exception())
    try:
        await asyncio.wait({task}, timeout=timeout_s)
        if task.done():
            return task.result()
    finally:
        # After a timeout or a cancellation, the task must end before the connection is freed.
        if not task.done():
            with (
                contextlib.suppress(OSError, psycopg.Error),
                socket.socket(fileno=os.dup(connection.fileno())) as end,
            ):
                end.shutdown(socket.SHUT_RDWR)
            await asyncio.wait({task}, timeout=timeout_s)
    raise TimeoutError(f"no answer within {timeout_s:g} s")


async def fetch_within(connection: Connection, query: str, timeout_s: float) -> list[tuple[Any, ...]]:
    """Return a query's rows. Raises psycopg.Error, or TimeoutError, after which the connection is unusable."""
    return await within(connection, fetch_rows(connection, query), timeout_s)


async def fetch_rows(connection: Connection, query: str) -> list[tuple[Any, ...]]:
    """Return a query's rows. The caller must bound the wait with ``within``."""
    return await (await connection.execute(query.encode())).fetchall()


async def server_view(connection: Connection) -> ServerView:
    """Return the server's recovery state, timeline and LSN. Raises psycopg.Error."""
    ((in_recovery, timeline, lsn, standby_names),) = await allowed_rows(connection, _SERVER)
    refused = known_refused(connection)
    return ServerView(
        in_recovery,
        0 if TIMELINES in refused else timeline or 0,
        0 if refused & POSITIONS else parse_lsn(lsn),
        standby_names,
    )


async def standby_views(connection: Connection) -> tuple[StandbyView, ...]:
    """Return the state of the standbys that stream from this server. Raises psycopg.Error."""
    return tuple(StandbyView(*row) for row in await allowed_rows(connection, _STANDBYS))


async def timeline_starts(connection: Connection, timeline: int) -> tuple[tuple[int, int], ...]:
    """Return (timeline, LSN in bytes at which it branched off) for a timeline and its ancestors, oldest first.

    The positions come from the timeline's history file, and the first timeline starts at 0. The result is () if
    the user may not read the server's files. Raises psycopg.Error.
    """
    if timeline <= 1:
        return ((1, 0),)
    try:
        cursor = await connection.execute(_TIMELINE_HISTORY, (timeline,))
    except psycopg.errors.InsufficientPrivilege:
        return ()
    (text,) = cast("tuple[str]", await cursor.fetchone())
    starts = [(1, 0)]
    lines = [line.split("\t") for line in text.splitlines() if line and not line.startswith("#")]
    children = [int(line[0]) for line in lines[1:]] + [timeline]
    for line, child in zip(lines, children, strict=True):
        starts.append((child, parse_lsn(line[1])))
    return tuple(starts)


async def slot_names(connection: Connection) -> frozenset[str]:
    """Return the names of a server's replication slots. Raises psycopg.Error."""
    cursor = await connection.execute(SLOT_NAMES)
    return frozenset(row[0] for row in await cursor.fetchall())


async def settings_of(connection: Connection, names: Sequence[str]) -> dict[str, str]:
    """Return the current values of parameters, in their base units. Unknown parameters are omitted."""
    cursor = await connection.execute(
        "SELECT asked, setting FROM pg_settings, unnest(%s::text[]) AS asked WHERE lower(name) = lower(asked)",
        (list(names),),
    )
    return dict(await cursor.fetchall())
