"""Classifies how durable a server's commits are, and defines statements that commit without changing data."""

from __future__ import annotations

from typing import Final

from psycopg import sql

from outlast._internal.base.config import ClusterSpec
from outlast._internal.postgres.section import POSTGRESQL

# A statement that makes even an idle server write WAL: it assigns a transaction ID, so its commit is logged. Outlast's
# own sessions are configured not to wait for a synchronous standby, so the commit does not block.
WRITE: Final = "SELECT txid_current()"
# The commit of WRITE is flushed to disk only later, by PostgreSQL's WAL writer, and the WAL writer stops flushing
# when the clock steps back. FLUSHED_WRITE also writes a WAL message, which makes the backend flush the commit
# itself.
FLUSHED_WRITE: Final = f"{WRITE} FROM pg_logical_emit_message(true, 'outlast', '')"
ROLE_COMMIT: Final = sql.SQL("""
SELECT split_part(setting, '=', 2) FROM pg_db_role_setting, unnest(setconfig) AS setting
WHERE split_part(setting, '=', 1) = 'synchronous_commit'
  AND setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = {user}))
  AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = {database}))
ORDER BY setrole = 0, setdatabase = 0 LIMIT 1
""")


def durability(synchronous_commit: str, synchronous_standby_names: str) -> str:
    """Return how durable a primary's commits are with these settings: "off", "async", "local" or "sync".

    These are the levels that ``NodeObservation`` records.

    PostgreSQL also accepts false, no and 0 for synchronous_commit. "" stands for the default, which is on.
    """
    if synchronous_commit.lower() in ("off", "false", "no", "0"):
        return "off"
    if not synchronous_standby_names:
        return "async"
    return "local" if synchronous_commit.lower() == "local" else "sync"


def commits_async(spec: ClusterSpec) -> bool:
    """Return whether the cluster file turns synchronous_commit off."""
    return durability(str(POSTGRESQL.of(spec).parameters.get("synchronous_commit")), "") == "off"
