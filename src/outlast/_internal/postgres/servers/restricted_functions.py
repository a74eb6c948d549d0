"""Detects the functions and views that a server denies access to, and rewrites Outlast's queries to avoid them.

Managed services revoke some functions and make others raise an error. PostgreSQL checks privileges even in a
CASE branch that is not taken, so a denied call must be removed from the query's text.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

import psycopg

_NO_LSN: Final = "NULL::pg_lsn"
_ON_PRIMARY: Final = "SELECT {} WHERE NOT pg_is_in_recovery()"
_ON_STANDBY: Final = "SELECT {} WHERE pg_is_in_recovery()"
_TABLE: Final = "SELECT count(*) FROM {}"
_WAL_FILE: Final = "pg_walfile_name(pg_current_wal_insert_lsn())"
_ANY_WAL_FILE: Final = "pg_walfile_name(CASE WHEN NOT pg_is_in_recovery() THEN '0/1'::pg_lsn END)"
"""SQL that reveals the current timeline: the name of a WAL file begins with it, whichever LSN is passed.

The CASE keeps the argument from being a constant. With a constant, the planner would call the function even on a
standby, where it raises an error.
"""


class _Optional(NamedTuple):
    """A function or view that a server may deny access to.

    Attributes:
        probe: The template of a query that tests access to the function or view.
        stand_in: The SQL that replaces a denied function, or "" for a view.
        figure: The information that Outlast cannot report if access is denied.
    """

    probe: str
    stand_in: str
    figure: str


def _no_row(column: str) -> str:
    return f"(SELECT NULL::int AS {column}) AS refused"


_OPTIONAL: Final[Mapping[str, _Optional]] = {
    "pg_current_wal_lsn()": _Optional(_ON_PRIMARY, _NO_LSN, "WAL positions and lag in bytes"),
    "pg_last_wal_replay_lsn()": _Optional(_ON_STANDBY, _NO_LSN, "WAL positions and lag in bytes"),
    "pg_current_wal_flush_lsn()": _Optional(_ON_PRIMARY, _NO_LSN, "flushed WAL"),
    "pg_current_wal_insert_lsn()": _Optional(_ON_PRIMARY, _NO_LSN, "the WAL position of each write"),
    "pg_last_wal_receive_lsn()": _Optional(_ON_STANDBY, _NO_LSN, "received WAL"),
    _ANY_WAL_FILE: _Optional(_ON_PRIMARY, "'00000000'::text", "timelines"),
    "pg_last_xact_replay_timestamp()": _Optional(
        _ON_STANDBY, "NULL::timestamptz", "the time of the last replay"
    ),
    "pg_is_wal_replay_paused()": _Optional(_ON_STANDBY, "NULL::bool", "whether replay is paused"),
    "pg_control_system()": _Optional(_TABLE, _no_row("system_identifier"), "the system identifier"),
    "pg_control_recovery()": _Optional(
        _TABLE, _no_row("min_recovery_end_timeline"), "the timeline of a standby that is not streaming"
    ),
    "pg_control_checkpoint()": _Optional(
        _TABLE, _no_row("timeline_id"), "the timeline of a standby that is not streaming"
    ),
    "pg_stat_wal_receiver": _Optional(_TABLE, "", "each standby's upstream server"),
    "pg_stat_replication": _Optional(_TABLE, "", "standby states and lag in seconds"),
    "pg_replication_slots": _Optional(_TABLE, "", "replication slots"),
}

POSITIONS: Final = frozenset({"pg_current_wal_lsn()", "pg_last_wal_replay_lsn()"})
"""The functions that return a primary's and a standby's WAL position. Comparing the positions needs both functions."""
TIMELINES: Final = _ANY_WAL_FILE
RECOVERY: Final = "pg_control_recovery()"
PAUSED: Final = "pg_is_wal_replay_paused()"
RECEIVER: Final = "pg_stat_wal_receiver"
REPLICATION: Final = "pg_stat_replication"

# The SQLSTATEs for insufficient privilege, undefined function, unsupported feature and unmet prerequisite, and
# the two generic codes of errors that have no code of their own.
_REFUSALS: Final = ("42501", "42883", "0A000", "55000", "XX000", "P0001")
_KNOWN: Final[WeakKeyDictionary[object, frozenset[str]]] = WeakKeyDictionary()


def without(query: str, refused: Collection[str]) -> str:
    """Rewrite a query so that denied functions give NULL (or timeline 0) and denied views have no rows."""
    if not refused:
        return query
    if TIMELINES in refused or "pg_current_wal_insert_lsn()" in refused:
        query = query.replace(_WAL_FILE, _ANY_WAL_FILE)
    # If pg_control_recovery() is denied, do not rely on pg_control_checkpoint() alone. A standby's last checkpoint may
    # be on a timeline that the standby has since left.
    if RECOVERY in refused:
        refused = {*refused, "pg_control_checkpoint()"}
    empty = []
    for name in sorted(refused):
        if stand_in := _OPTIONAL[name].stand_in:
            query = query.replace(name, stand_in)
        elif name in query:
            empty.append(f"{name} AS (SELECT (NULL::pg_catalog.{name}).* WHERE false)")
    return f"WITH {', '.join(empty)} {query}" if empty else query


def missing_figures(refused: Collection[str]) -> str:
    """Return a sentence that lists the denied functions and views, and what cannot be reported as a result."""
    names = [name for name in _OPTIONAL if name in refused]
    figures = dict.fromkeys(_OPTIONAL[name].figure for name in names)
    return (
        f"denies access to {', '.join(name.partition('(')[0] for name in names)}, so Outlast cannot report: "
        f"{'; '.join(figures)}"
    )


def known_refused(connection: psycopg.AsyncConnection[Any]) -> frozenset[str]:
    """Return the functions and views that are already known to be denied on a connection."""
    return _KNOWN.get(connection, frozenset())


async def find_refused(connection: psycopg.AsyncConnection[Any]) -> frozenset[str]:
    """Return the functions and views that this connection's role may not use. Raises psycopg.Error.

    If everything is allowed, this takes a single query.
    """
    probes = {name: optional.probe.format(name) for name, optional in _OPTIONAL.items()}
    refused = []
    if await _is_refused(connection, "SELECT " + ", ".join(f"({probe})" for probe in probes.values())):
        refused = [name for name, probe in probes.items() if await _is_refused(connection, probe)]
    _KNOWN[connection] = frozenset(refused)
    return frozenset(refused)


async def allowed_rows(connection: psycopg.AsyncConnection[Any], query: str) -> list[tuple[Any, ...]]:
    """Run a query without the functions and views that the server denies, and return its rows.

    Inside a transaction, call ``find_refused`` first. Raises psycopg.Error.
    """
    known = known_refused(connection)
    try:
        cursor = await connection.execute(without(query, known).encode())
    except psycopg.Error as error:
        if error.sqlstate not in _REFUSALS or not connection.autocommit:
            raise
        if (refused := await find_refused(connection)) <= known:
            raise
        cursor = await connection.execute(without(query, refused).encode())
    return await cursor.fetchall()


async def _is_refused(connection: psycopg.AsyncConnection[Any], probe: str) -> bool:
    try:
        async with connection.transaction():
            await connection.execute(probe.encode())
    except psycopg.Error as error:
        if error.sqlstate not in _REFUSALS:
            raise
        return True
    return False
