"""Loads the user's SQL files into the primary of a healthy lab, and waits until the standbys have replicated them.

The files run as the application's role, so that this role owns what they create. The role is made a superuser for
the duration of the load.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from functools import partial
from pathlib import Path
from typing import Any, Final

import psycopg
from psycopg.pq import TransactionStatus

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, ConfigError, UnavailableError
from outlast._internal.base.secrets import redacted_log
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.clusters.health import wait_until_healthy
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary, HasServers, Progress
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.builds.extensions import extension_advice
from outlast._internal.postgres.builds.install import OLDEST_MAJOR
from outlast._internal.postgres.own_data.check import CONNECT, refuse_unsupported
from outlast._internal.postgres.own_data.fitting import LabFitting
from outlast._internal.postgres.own_data.script import SqlScript, SqlStatement
from outlast._internal.postgres.own_data.section import DATA, EXTENSIONS
from outlast._internal.postgres.own_data.source import FILE_TIMEOUT_S, DataFile, raw
from outlast._internal.postgres.section import DATASET
from outlast._internal.postgres.servers.bootstrap import identifier, literal
from outlast._internal.postgres.servers.views import Connection, fetch_within, within

CATCH_UP_TIMEOUT_S: Final = 120.0
"""The time that standbys get to catch up, in addition to twice the time that loading took."""

# Statement logging is off, because logs are stored with the run and must not contain the file's statements.
# Two timeouts that are meant for the application are off, because they could interrupt a long load.
_SESSION: Final = """
SELECT set_config(name, wanted, false) FROM pg_settings JOIN (VALUES
  ('client_encoding', 'UTF8'), ('lc_messages', 'C'), ('synchronous_commit', 'off'), ('log_min_messages', 'fatal'),
  ('log_min_error_statement', 'panic'), ('log_statement', 'none'), ('log_min_duration_statement', '-1'),
  ('idle_session_timeout', '0'), ('transaction_timeout', '0'), ('default_transaction_read_only', 'off')
) AS session (name, wanted) USING (name)
"""
_OWNERS: Final = """
SELECT DISTINCT pg_get_userbyid(refobjid) FROM pg_shdepend
WHERE deptype = 'o' AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
"""
_MEMBERS: Final = """
WITH RECURSIVE members AS (
  SELECT oid FROM pg_roles WHERE rolname = {} UNION SELECT member FROM pg_auth_members JOIN members m ON m.oid = roleid)
SELECT pg_get_userbyid(oid) FROM members
"""
_BEHIND: Final = """
SELECT CASE WHEN NOT pg_is_in_recovery() THEN 0
            WHEN current_setting('recovery_min_apply_delay') = '0' THEN {0}::pg_lsn - pg_last_wal_replay_lsn()
            ELSE {0}::pg_lsn - coalesce(pg_last_wal_receive_lsn(), '0/0') END
"""
# PostgreSQL reports these names only in the error message, not in a separate field.
_NO_ROLE: Final = re.compile(r'role "(.+)" does not exist')
_NO_EXTENSION: Final = re.compile(
    r'extension "(.+)" is not available|extension control file ".*/(.+)\.control"'
)
_CLEANS: Final = r"DROP\b|ALTER TABLE .* DROP (?:CONSTRAINT|DEFAULT)\b|SELECT pg_catalog\.lo_unlink"
"""The statements that ``pg_dump --clean`` starts with. The objects that they drop do not exist in a new lab."""
_NOT_THERE: Final = (
    psycopg.errors.UndefinedTable,
    psycopg.errors.UndefinedObject,
    psycopg.errors.UndefinedFunction,
    psycopg.errors.InvalidSchemaName,
)
_MAY_NAME_ROLE: Final = (
    r"(?:ALTER|CREATE|GRANT|REVOKE|DO|SET\s+(?:LOCAL\s+)?(?:ROLE|SESSION\s+AUTHORIZATION))\b"
)


async def load_data(cluster: Cluster, progress: Progress) -> None:
    """Load the SQL files that the cluster's ``data`` setting lists.

    Raises:
        ConfigError: A file has an error.
        UnavailableError: The server lacks an extension.
        ClusterError: The cluster failed meanwhile.
    """
    spec, start_ns = cluster.spec, now_ns()
    if not DATA.of(spec) and not EXTENSIONS.of(spec):
        return
    primary = (await cluster.primary() if isinstance(cluster, HasPrimary) else None) or spec.primary().name
    try:
        async with await _connect(cluster, primary) as admin:
            loader = _DataLoader(cluster, primary, admin, progress)
            await loader.require_extensions()
            if not DATA.of(spec):
                return
            position = await loader.load()
        timeout_s = CATCH_UP_TIMEOUT_S + 2 * seconds_between(start_ns, now_ns())
        for node in spec.nodes:
            async with await _connect(cluster, node.name) as connection:
                await wait_for(
                    partial(_behind, connection, position), timeout_s, f"{node.name} to replay the data"
                )
                # Without a checkpoint, recovery from a crash during the drill would replay the whole load and inflate
                # the downtime.
                await _query(connection, "CHECKPOINT")
    except (psycopg.Error, OSError) as error:
        raise ClusterError(f"cannot load the data: {str(error).strip()}") from error
    await wait_until_healthy(cluster, timeout_s)
    progress(f"loaded and replicated the data in {seconds_between(start_ns, now_ns()):.1f} s")


async def _connect(cluster: Cluster, node: str) -> Connection:
    assert isinstance(cluster, HasServers)
    async with asyncio.timeout(scaled(CATCH_UP_TIMEOUT_S)):
        return await cluster.connect(node, database=cluster.spec.database, timeout_s=scaled(FILE_TIMEOUT_S))


async def _query(connection: Connection, text: str) -> list[Any]:
    """Run a statement, and return its first column."""
    cursor = await within(connection, connection.execute(raw(text)), scaled(FILE_TIMEOUT_S))
    return [row[0] for row in await cursor.fetchall()] if cursor.description else []


async def _behind(connection: Connection, position: str) -> str:
    ((lag_bytes,),) = await fetch_within(
        connection, _BEHIND.format(literal(position)), scaled(CATCH_UP_TIMEOUT_S)
    )
    return f"it is {lag_bytes:,} bytes behind" if lag_bytes > 0 else ""


class _DataLoader:
    """Loads the data files.

    ``admin`` is a superuser connection to the primary that does not run the files' statements.
    """

    def __init__(self, cluster: Cluster, primary: str, admin: Connection, progress: Progress) -> None:
        self._cluster, self._primary, self._admin, self._progress = cluster, primary, admin, progress
        self._spec = cluster.spec
        self._user = identifier(cluster.spec.user)
        self._added_roles: list[str] = []
        self._statement = SqlStatement("", 1)

    async def require_extensions(self) -> None:
        """Raise UnavailableError if the server lacks a required extension.

        The installation's files were already checked before the lab started, but that check cannot inspect a
        PostgreSQL build with an unusual directory layout.
        """
        available = await _query(self._admin, "SELECT name FROM pg_available_extensions")
        for name in EXTENSIONS.of(self._spec):
            if name not in available:
                raise UnavailableError(
                    f"the extension {name} is not available", hint=extension_advice(name, self._spec)
                )

    async def load(self) -> str:
        """Load every file, and return the position in the WAL after them."""
        query, user = partial(_query, self._admin), self._user
        await query(_SESSION)
        roles = frozenset(await query("SELECT rolname FROM pg_roles WHERE rolname !~ '^pg_'"))
        superusers = await query("SELECT rolname FROM pg_roles WHERE rolsuper")
        await query(f"ALTER ROLE {user} SUPERUSER")
        fitting = LabFitting(self._spec.database, self._spec.user, roles)
        for path in DATA.of(self._spec):
            await self._load_file(DataFile.at(Path(path)), fitting)
        if self._spec.user not in superusers:
            await query(f"ALTER ROLE {user} NOSUPERUSER")
        if self._added_roles:
            self._progress(f"added the roles that the data refers to: {', '.join(self._added_roles)}")
        owners = set(await query(_OWNERS))
        members = await query(_MEMBERS.format(literal(self._spec.user)))
        for role in sorted({*owners, *self._added_roles} - roles):
            if role not in members:
                await query(f"GRANT {identifier(role)} TO {user}")
            elif role in owners:  # this role is a member of the user's role, so the reverse GRANT would fail
                await query(f"REASSIGN OWNED BY {identifier(role)} TO {user}")
        if await query("SELECT 1 FROM pg_namespace WHERE nspname = 'public'"):
            await query(f"GRANT ALL ON SCHEMA public TO {user}")
        await query("VACUUM (ANALYZE)")  # otherwise autovacuum would run during the drill
        await query("CHECKPOINT")
        return str((await query("SELECT pg_current_wal_flush_lsn()::text"))[0])

    async def _load_file(self, file: DataFile, fitting: LabFitting) -> None:
        self._progress(f"loading {file.path.name} into the database {self._spec.database}")
        with file.lines() as lines:
            script = SqlScript(file, lines)
            has_more = True
            while has_more:
                connection = await _connect(self._cluster, self._primary)
                try:
                    session = self._session(connection, file, script, fitting)
                    has_more = await within(connection, session, scaled(FILE_TIMEOUT_S))
                except TimeoutError as error:
                    message = f"loading did not finish within {scaled(FILE_TIMEOUT_S):.0f} s"
                    raise file.error(message, self._statement.line, hint="load less data") from error
                except psycopg.Error as error:
                    if connection.broken and not isinstance(error, psycopg.errors.DiskFull):
                        raise ClusterError(
                            f"{file.place(self._statement.line)}: {self._primary} closed the connection while loading",
                            hint="check that the lab has enough disk space and memory for the data and its WAL",
                        ) from error
                    # Drop the original exception, because the full server error may contain secrets.
                    raise self._explained(error, file, script) from None
                finally:
                    await connection.close()
        if script.is_unfinished:
            self._progress(f"warning: {file.path} lacks pg_dump's closing comment, so it may be incomplete")
        for what, line in fitting.skipped.items():
            self._progress(f"{file.place(line) if file.encoding else file.path}: left out {what}")
        fitting.skipped.clear()

    async def _session(
        self, connection: Connection, file: DataFile, script: SqlScript, fitting: LabFitting
    ) -> bool:
        """Run statements up to psql's next connect command. Return False if the file ends first."""
        await connection.execute(raw(f"{_SESSION}; SET SESSION AUTHORIZATION {self._user}"))
        reconnects, begun_line = False, 0
        for statement in script:
            self._statement = statement
            # Check again, because the file may have changed since check_data() read it.
            refuse_unsupported(file, statement, self._spec.runtime)
            if reconnects := bool(statement.match(CONNECT)):
                break
            if (text := fitting.fitted(statement)) is None:
                continue
            if statement.rows is not None:
                async with connection.cursor().copy(raw(text)) as copy:
                    for chunk in statement.rows:
                        await copy.write(chunk)
                        await _flush(connection)
            elif script.is_unfinished and not begun_line and statement.match(_CLEANS):
                with contextlib.suppress(*_NOT_THERE):
                    await connection.execute(raw(text))
            elif statement.match(_MAY_NAME_ROLE):
                await self._run_adding_roles(connection, text, in_transaction=bool(begun_line))
            else:
                await connection.execute(raw(text))
            is_idle = connection.pgconn.transaction_status == TransactionStatus.IDLE
            begun_line = 0 if is_idle else begun_line or statement.line
        if begun_line:
            raise file.error(
                "the transaction that starts here is never committed", begun_line, hint="add COMMIT"
            )
        return reconnects

    async def _run_adding_roles(self, connection: Connection, text: str, *, in_transaction: bool) -> None:
        """Run a statement. Whenever it fails because a role is missing, create that role and retry."""
        while True:
            try:
                # Inside the file's transaction, use a savepoint, so that the statement can be retried.
                async with connection.transaction() if in_transaction else contextlib.nullcontext():
                    await connection.execute(raw(text))
            except psycopg.Error as error:
                role = _NO_ROLE.fullmatch(error.diag.message_primary or "")
                if role is None or role[1] in self._added_roles or role[1].startswith("pg_"):
                    raise
                # CREATE ROLE would block if the file's open transaction has dropped the role, hence the timeout.
                await self._admin.execute(
                    raw(f"SET LOCAL lock_timeout = '10s'; CREATE ROLE {identifier(role[1])}")
                )
                self._added_roles.append(role[1])
                # An open transaction refreshes its catalog cache when it acquires a new lock. Take a throwaway lock, so
                # that the transaction sees the new role.
                async with connection.transaction(force_rollback=True):
                    await connection.execute("LOCK pg_catalog.pg_ts_template IN ACCESS SHARE MODE")
            else:
                return

    def _explained(self, error: psycopg.Error, file: DataFile, script: SqlScript) -> ConfigError:
        statement, diag = self._statement, error.diag
        message, hint = diag.message_primary or str(error), diag.message_hint
        line = statement.line + statement.text.count("\n", 0, int(diag.statement_position or 0))
        if row := re.search(r"(?m)^COPY .*?, line (\d+)", diag.context or ""):
            line += statement.text.count("\n") + int(row[1])
        major = self._admin.info.server_version // 10000
        if extension := _NO_EXTENSION.search(message):
            hint = extension_advice(extension[1] or extension[2], self._spec)
        elif isinstance(error, psycopg.errors.DiskFull):
            hint = "a host's disk must hold the data and its WAL; load less data"
        elif isinstance(error, psycopg.errors.CharacterNotInRepertoire):
            hint = "save the file as UTF-8, or start it with its encoding, as in SET client_encoding = 'WIN1252';"
        elif isinstance(error, psycopg.errors.DuplicateTable) and (dataset := DATASET.of(self._spec)):
            hint = f"this cluster also loads the dataset {dataset}; to leave that out, add --set dataset=null"
        elif (dumped := script.dumped_major) and dumped != major and dumped >= OLDEST_MAJOR:
            hint = (
                f"the dump is from PostgreSQL {dumped}, but the lab runs {major}; try --set version={dumped}"
            )
        if statement.match(r".*\bpassword\b") and isinstance(error, psycopg.errors.SyntaxError):
            message = "syntax error"
        return file.error(redacted_log(message, ())[:500], line, hint=hint)


async def _flush(connection: Connection) -> None:
    """Wait until the buffered rows have been sent. libpq would otherwise hold a whole table in memory."""
    await asyncio.sleep(0)
    while connection.pgconn.flush():
        connection.pgconn.consume_input()
        await asyncio.sleep(0.002)
