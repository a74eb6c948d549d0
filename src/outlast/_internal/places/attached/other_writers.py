"""Detects clients other than Outlast's that write to an attached cluster. A drill can lose their commits."""

from __future__ import annotations

import asyncio
from typing import Final

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.spec import LOAD_NAME, OTHER_WRITERS
from outlast._internal.postgres.servers.remote_probe import LOOK_TIMEOUT_S, one_line
from outlast._internal.postgres.servers.views import Connection, fetch_within

WATCH_S: Final = 5.0
_EVERY_S: Final = 0.25

# Finds other clients' sessions that write. Every role can see a session's backend_xid, but reading its query text
# requires pg_monitor or the same role.
_SESSIONS: Final = rf"""
SELECT format('a session of %I in the database %I has written', usename, datname) FROM pg_stat_activity
WHERE usename IS NOT NULL AND datname <> 'repmgr' AND application_name !~ '^({LOAD_NAME}|outlast|repmgrd?)( - |$)'
  AND (backend_xid IS NOT NULL
    OR (state_change > now() - interval '1 min' AND query ~* '^\s*(insert|update|delete|merge)\s'
      AND strpos(query, '{LOAD_NAME}.') = 0))
"""
# Counts the changed rows: for each table in the database that Outlast connects to, and in total for each other
# database. A database's total includes its system catalogs. Outlast itself changes the catalogs of the database that it
# connects to, so that database's total would prove nothing.
_COUNTERS: Final = f"""
SELECT format('the table %I.%I', schemaname, relname), n_tup_ins + n_tup_upd + n_tup_del, true FROM pg_stat_user_tables
WHERE schemaname NOT IN ('{LOAD_NAME}', 'repmgr') AND NOT starts_with(schemaname, 'pg_temp')
UNION ALL
SELECT format('the database %I', datname), tup_inserted + tup_updated + tup_deleted, false FROM pg_stat_database
WHERE datname NOT IN (current_database(), 'repmgr')
"""


async def refuse_other_writers(cluster: AttachedServers) -> None:
    """Raise an error if another client writes to the primary, unless the user has allowed other writers.

    The primary is watched for only ``WATCH_S`` at a time, so a client that writes rarely can be missed.

    Raises:
        UnavailableError: Another client writes.
        ClusterError: The primary cannot be queried.
    """
    if cluster.attached.allows(OTHER_WRITERS):
        return
    if (primary := await cluster.primary()) is None:
        raise ClusterError(
            "cannot look for other writers: no node accepts writes", hint="check outlast status"
        )
    try:
        async with await cluster.connect(primary, timeout_s=scaled(LOOK_TIMEOUT_S)) as connection:
            evidence = await _evidence(connection)
    except (psycopg.Error, OSError) as error:
        raise ClusterError(f"cannot look for other writers on {primary}: {one_line(error)}") from error
    if evidence:
        name = cluster.attached.name
        raise UnavailableError(
            f"other clients write to {name} ({evidence}), and the drills can lose their commits",
            hint=f"stop them, or run outlast attach {name} --allow {OTHER_WRITERS}",
        )


async def _evidence(primary: Connection) -> str:
    evidence, databases = await _watch(primary)
    if evidence or not databases:
        return evidence
    # Watch again to confirm, because a database's counters also change when autovacuum analyzes a table.
    evidence, again = await _watch(primary)
    return evidence or next((f"rows keep changing in {name}" for name in databases if name in again), "")


async def _watch(primary: Connection) -> tuple[str, list[str]]:
    """Watch the primary for up to ``WATCH_S``, and return two values.

    The first describes proof of another writer, or is "". The second lists the other databases whose row counters
    rose, which is not proof by itself.
    """
    timeout_s, start_ns = scaled(LOOK_TIMEOUT_S), now_ns()
    before = {subject: count for subject, count, _ in await fetch_within(primary, _COUNTERS, timeout_s)}
    while seconds_between(start_ns, now_ns()) < WATCH_S:
        if sessions := await fetch_within(primary, _SESSIONS, timeout_s):
            return str(sessions[0][0]), []
        await asyncio.sleep(_EVERY_S)
    databases = []
    for subject, count, is_table in await fetch_within(primary, _COUNTERS, timeout_s):
        if count > before.get(subject, 0):
            if is_table:
                return f"rows have changed in {subject}", []
            databases.append(subject)
    return "", databases
