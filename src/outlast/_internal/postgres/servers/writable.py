"""Defines "writable" for the status, the metrics and the pages: a client's commit would succeed now.

The answer comes from the server's settings and statistics, and nothing is written. Whatever the connected role cannot
see is assumed to be in order. Verdicts do not use this module, because they rest on real commits.

Source: PostgreSQL's syncrep.c, SyncRepGetSyncRecPtr.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from psycopg import sql

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.postgres.servers.restricted_functions import REPLICATION, allowed_rows, known_refused
from outlast._internal.postgres.servers.views import Connection

STALL_S: Final = 1.5
"""How long the WAL position that commits wait for must stand still before they count as blocked."""

_POLL_S: Final = 0.1
_READ_ONLY: Final = "default_transaction_read_only"
_COMMIT: Final = "synchronous_commit"
_TRUE: Final = ("on", "true", "tru", "tr", "t", "yes", "ye", "y", "1")
_LOCAL_COMMITS: Final = ("local", "off", "false", "no", "0")
_DISK_WAITS: Final = frozenset({"walwrite", "walwritelock", "walsync"})

_QUERY: Final = f"""
SELECT pg_is_in_recovery(),
       (SELECT json_object_agg(name, coalesce(
                 (SELECT lower(split_part(entry, '=', 2)) FROM pg_db_role_setting, unnest(setconfig) AS entry
                  WHERE split_part(entry, '=', 1) = name
                    AND setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = {{user}}))
                    AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
                  ORDER BY setrole = 0, setdatabase = 0 LIMIT 1),
                 CASE WHEN source IN ('default', 'configuration file', 'command line') THEN setting END))
        FROM pg_settings WHERE name IN ('{_READ_ONLY}', '{_COMMIT}')),
       current_setting('is_superuser')::bool,
       current_setting('synchronous_standby_names'),
       CASE WHEN NOT pg_is_in_recovery() THEN (pg_current_wal_flush_lsn() - '0/0')::int8 END,
       (SELECT coalesce(json_agg(json_build_object(
                 'write', write_lsn - '0/0', 'flush', flush_lsn - '0/0', 'replay', replay_lsn - '0/0')), '[]')
        FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum') OR sync_state IS NULL),
       ARRAY(SELECT DISTINCT lower(wait_event) FROM pg_stat_activity WHERE backend_type = 'client backend')
"""
_IN_FILES: Final = f"""
SELECT lower(name), lower(setting) FROM pg_file_settings WHERE lower(name) IN ('{_READ_ONLY}', '{_COMMIT}') AND applied
"""


class _CommitState(NamedTuple):
    """A row of ``_QUERY``.

    Attributes:
        settings: What a new session of the clients would get. A value is None if this session's own value hides it.
        flushed: The primary's flushed WAL position, or None if access to it is denied.
        senders: The positions of the replication clients that count, or may count, as synchronous standbys.
        waits: The clients' wait events, in lower case.
    """

    in_recovery: bool
    settings: dict[str, str | None]
    is_superuser: bool
    standby_names: str
    flushed: int | None
    senders: list[Mapping[str, Any]]
    waits: list[str | None]


class WriteWatch:
    """Finds out why one server is not writable. Connections to it must use the clients' database.

    Args:
        user: The clients' role, or "" for a role without settings of its own.
    """

    def __init__(self, user: str = "") -> None:
        self._query = _QUERY.format(user=sql.quote(user))
        self._waiting_since_ns: dict[tuple[str, int], int] = {}

    async def sample(self, connection: Connection) -> str:
        """Return why a commit would not succeed, or "". A stall shows only in repeated calls. Raises psycopg.Error."""
        earlier, self._waiting_since_ns = self._waiting_since_ns, {}
        asked_ns = now_ns()
        state = await self._read(connection)
        if state.in_recovery:
            return "it is in recovery"
        if state.settings[_READ_ONLY] in _TRUE:
            return f"{_READ_ONLY} is on"
        needed = 0 if REPLICATION in known_refused(connection) else _standbys_needed(state)
        if len(state.senders) < needed:
            return f"commits wait for synchronous standbys ({len(state.senders)} of {needed} connected)"
        self._waiting_since_ns = {wait: earlier.get(wait, now_ns()) for wait in _awaited(state, needed)}
        for (what, _position), since_ns in self._waiting_since_ns.items():
            if seconds_between(since_ns, asked_ns) >= STALL_S:
                return f"commits wait for {what} that does not respond"
        return ""

    async def check(self, connection: Connection) -> str:
        """Like ``sample``, but wait up to ``STALL_S`` to see whether the commits in progress advance."""
        obstacle = await self.sample(connection)
        first_waits = set(self._waiting_since_ns.items())
        while not obstacle and first_waits.intersection(self._waiting_since_ns.items()):
            await asyncio.sleep(_POLL_S)
            obstacle = await self.sample(connection)
        return obstacle

    async def _read(self, connection: Connection) -> _CommitState:
        (row,) = await allowed_rows(connection, self._query)
        state = _CommitState(*row)
        if state.is_superuser and None in state.settings.values():
            in_files = {_COMMIT: "on", **dict(await allowed_rows(connection, _IN_FILES))}
            for name, value in state.settings.items():
                state.settings[name] = value or in_files.get(name)
        return state


def _standbys_needed(state: _CommitState) -> int:
    """Return how many standbys must confirm a commit. If the commit level is hidden, a waiting client reveals it."""
    level = state.settings[_COMMIT]
    is_synchronous = level not in _LOCAL_COMMITS if level else "syncrep" in state.waits
    return standby_names(state.standby_names).count if is_synchronous else 0


def _awaited(state: _CommitState, needed: int) -> list[tuple[str, int]]:
    """Return each thing that commits are waiting for, with the WAL position that it has reached."""
    if state.flushed is None:
        return []
    awaited = []
    if _DISK_WAITS.intersection(state.waits):
        awaited.append(("a disk", state.flushed))
    stage = "write" if state.settings[_COMMIT] == "remote_write" else "flush"
    # A standby reports its replay position promptly only if a commit waits for it.
    if state.settings[_COMMIT] == "remote_apply" and "syncrep" in state.waits:
        stage = "replay"
    positions = [sender[stage] for sender in state.senders]
    if needed and None not in positions:
        confirmed = sorted(positions)[-needed]
        if confirmed < state.flushed:
            awaited.append(("a synchronous standby", confirmed))
    return awaited
