"""Reads the state of an external PostgreSQL server and its standbys, with read-only access.

Each inspection is one read-only transaction with a statement timeout. No session setting outlives the
transaction, so it is safe to connect through a pooler. Source: PostgreSQL manual, "Monitoring Database
Activity", "Replication" and "System Catalogs".
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

import psycopg

from outlast._internal.base.units import parse_lsn
from outlast._internal.postgres.servers.restricted_functions import allowed_rows, find_refused, known_refused
from outlast._internal.postgres.servers.views import REPLAY_PAUSED, SYSTEM_ID, ServerView, server_view
from outlast._internal.postgres.servers.wal_consumers import CONSUMERS, SENDERS

STATEMENT_TIMEOUT_MS: Final = 3000
LOCK_TIMEOUT_MS: Final = 500
VERSION_MIN: Final = 120000

SETTINGS: Final = (
    "archive_mode",
    "cluster_name",
    "data_checksums",
    "fsync",
    "full_page_writes",
    "hot_standby_feedback",
    "max_connections",
    "max_slot_wal_keep_size",
    "max_wal_senders",
    "recovery_min_apply_delay",
    "synchronous_commit",
    "synchronous_standby_names",
    "wal_keep_size",
    "wal_level",
    "wal_log_hints",
    "wal_receiver_timeout",
    "wal_sender_timeout",
)
"""The parameters that ``survey`` reads. Most affect replication or how much a failover can lose."""

# Rows are fetched as JSON because the columns differ between versions. The lags are also converted to seconds.
_STANDBYS: Final = f"""
SELECT row_to_json(r), host(r.client_addr), extract(epoch FROM r.write_lag)::float8,
       extract(epoch FROM r.flush_lag)::float8, extract(epoch FROM r.replay_lag)::float8,
       (SELECT min(s.slot_name) FROM pg_replication_slots s WHERE s.active_pid = r.pid)
FROM {SENDERS} r ORDER BY r.application_name
"""
_HAS_SENDERS: Final = "SELECT EXISTS (SELECT FROM pg_stat_get_wal_senders())"
_SLOTS: Final = """
SELECT row_to_json(s),
       CASE WHEN pg_is_in_recovery() THEN NULL
            ELSE (pg_current_wal_lsn() - s.restart_lsn)::int8 END
FROM pg_replication_slots s ORDER BY s.slot_name
"""
_RECEIVER: Final = "SELECT row_to_json(w) FROM pg_stat_wal_receiver w"
_SETTINGS: Final = "SELECT name, current_setting(name) FROM pg_settings WHERE name = ANY(%s)"
# Finds roles and databases that override the server's synchronous_commit.
_OWN_COMMIT: Final = """
SELECT coalesce(r.rolname, 'all roles'), coalesce(d.datname, 'all databases'), setting
FROM pg_db_role_setting s LEFT JOIN pg_roles r ON r.oid = s.setrole LEFT JOIN pg_database d ON d.oid = s.setdatabase,
     unnest(s.setconfig) AS setting
WHERE setting LIKE 'synchronous_commit=%%'
"""
_ABOUT: Final = f"""
SELECT current_setting('server_version'), ({SYSTEM_ID}),
       extract(epoch FROM now() - pg_last_xact_replay_timestamp())::float8,
       CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn()::text ELSE pg_current_wal_flush_lsn()::text END,
       {REPLAY_PAUSED}, pg_has_role('pg_monitor', 'USAGE'),
       coalesce((SELECT substring(setting from 'application_name=''?([^ '']+)') FROM pg_settings
                 WHERE name = 'primary_conninfo'), nullif(current_setting('cluster_name'), ''))
"""
# In the query above, the server extracts only application_name from primary_conninfo, because the rest may
# contain a password.


@dataclass(frozen=True, slots=True)
class SeenStandby:
    """A standby as its upstream server reports it. LSNs are in bytes and lags in seconds, or None if unknown.

    Attributes:
        slot: The replication slot that the standby uses, or None.
        kind: The type of replication client: ``standby``, ``hidden`` if this user may not see its details, or a key
            of ``wal_consumers.CONSUMERS``, such as ``logical``.
    """

    name: str
    address: str | None
    state: str | None
    sync: str | None
    sent: int | None
    flushed: int | None
    replayed: int | None
    write_lag_s: float | None
    flush_lag_s: float | None
    replay_lag_s: float | None
    slot: str | None
    kind: str = "standby"


@dataclass(frozen=True, slots=True)
class SeenSlot:
    """A replication slot.

    Attributes:
        retained_bytes: The amount of WAL that the slot retains, or None if it is unknown, as on a standby.
        wal_status: The column of that name in pg_replication_slots.
    """

    name: str
    kind: str
    active: bool
    retained_bytes: int | None
    wal_status: str | None


@dataclass(frozen=True, slots=True)
class Survey:
    """A snapshot of one server's state.

    Attributes:
        system_id: The system identifier, or "" if access to it is denied.
        received: The LSN in bytes up to which a primary has flushed or a standby has received WAL. It is 0 if
            access to WAL positions is denied.
        replayed_ago_s: The age of the last replayed commit.
        sees_all: Whether this user has pg_monitor, and so can see other users' replication connections.
        calls_itself: The application_name that a standby sends upstream if that is visible, or else cluster_name.
        upstream: The host and port that a standby replicates from, or None if they are not visible.
        slot: The slot that a standby uses on its upstream server.
        own_commit: The roles and databases that override synchronous_commit.
        consumers: The clients that stream WAL but cannot be promoted.
        refused: The monitoring functions and views that the connected user was denied.
        receiver: The status of the WAL receiver. It is "" if the receiver is connected but its status is hidden,
            and None if no receiver is visible.
    """

    view: ServerView
    version: str
    system_id: str
    received: int
    replayed_ago_s: float | None
    paused: bool
    sees_all: bool
    calls_itself: str | None
    upstream: tuple[str, int] | None
    slot: str | None
    standbys: tuple[SeenStandby, ...]
    slots: tuple[SeenSlot, ...]
    settings: Mapping[str, str]
    own_commit: tuple[str, ...]
    consumers: tuple[SeenStandby, ...] = ()
    refused: frozenset[str] = frozenset()
    receiver: str | None = None


async def survey(connection: psycopg.AsyncConnection[Any]) -> Survey:
    """Read a server's state in one read-only transaction. Raises psycopg.Error."""
    await connection.set_read_only(True)
    async with connection.transaction():
        await connection.execute(f"SET LOCAL statement_timeout = {STATEMENT_TIMEOUT_MS}")
        await connection.execute(f"SET LOCAL lock_timeout = {LOCK_TIMEOUT_MS}")
        if connection.info.server_version < VERSION_MIN:
            raise psycopg.NotSupportedError(
                f"PostgreSQL {connection.info.server_version // 10000} is not supported: version 12 or newer is "
                "required"
            )
        await find_refused(connection)
        return replace(
            await _replication_survey(connection, has_senders=True),
            slots=tuple(_slot(*row) for row in await allowed_rows(connection, _SLOTS)),
            settings=dict(await _rows(connection, _SETTINGS, (list(SETTINGS),))),
            own_commit=tuple(
                f"{role} in {database}: {setting}"
                for role, database, setting in await _rows(connection, _OWN_COMMIT, ())
            ),
        )


async def brief_survey(connection: psycopg.AsyncConnection[Any]) -> Survey:
    """Read the state of a lab's server as its superuser. Skipping the slots and settings halves the CPU time."""
    ((has_senders,),) = await _rows(connection, _HAS_SENDERS)
    return await _replication_survey(connection, has_senders=has_senders)


async def _replication_survey(connection: psycopg.AsyncConnection[Any], *, has_senders: bool) -> Survey:
    view = await server_view(connection)
    (about,) = await allowed_rows(connection, _ABOUT)
    receivers = await allowed_rows(connection, _RECEIVER)
    senders = [_standby(*row) for row in await allowed_rows(connection, _STANDBYS)] if has_senders else []
    return Survey(
        view=view,
        version=about[0],
        system_id=about[1] or "",
        received=parse_lsn(about[3]) if about[3] else view.lsn,
        replayed_ago_s=about[2],
        paused=bool(about[4]),
        sees_all=about[5],
        calls_itself=about[6],
        upstream=_upstream(receivers[0][0]) if receivers else None,
        slot=receivers[0][0].get("slot_name") if receivers else None,
        standbys=tuple(sender for sender in senders if sender.kind not in CONSUMERS),
        consumers=tuple(sender for sender in senders if sender.kind in CONSUMERS),
        refused=known_refused(connection),
        receiver=(receivers[0][0].get("status") or "") if receivers else None,
        slots=(),
        settings={},
        own_commit=(),
    )


async def _rows(
    connection: psycopg.AsyncConnection[Any], query: str, values: tuple[object, ...] | None = None
) -> list[tuple[Any, ...]]:
    return await (await connection.execute(query.encode(), values)).fetchall()


def _standby(
    row: Mapping[str, Any],
    address: str | None,
    write_lag_s: float | None,
    flush_lag_s: float | None,
    replay_lag_s: float | None,
    slot: str | None,
) -> SeenStandby:
    return SeenStandby(
        str(row["application_name"] or address or "a standby"),
        address,
        row["state"],
        row["sync_state"],
        _lsn(row["sent_lsn"]),
        _lsn(row["flush_lsn"]),
        _lsn(row["replay_lsn"]),
        write_lag_s,
        flush_lag_s,
        replay_lag_s,
        slot,
        row["kind"],
    )


def _slot(row: Mapping[str, Any], retained: int | None) -> SeenSlot:
    return SeenSlot(row["slot_name"], row["slot_type"], row["active"], retained, row.get("wal_status"))


def _upstream(row: Mapping[str, Any]) -> tuple[str, int] | None:
    host, port = row.get("sender_host"), row.get("sender_port")
    return (host, port) if isinstance(host, str) and host and isinstance(port, int) else None


def _lsn(text: str | None) -> int | None:
    return parse_lsn(text) if text else None
