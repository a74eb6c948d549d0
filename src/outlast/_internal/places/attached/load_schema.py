"""The workload's schema and role. Outlast creates only these and the schema's contents in an attached database.

The role cannot log in and owns only the schema and its contents. Clients log in with the user's credentials and then
assume the role, so no new password or pg_hba.conf line is needed. Both objects carry a comment that marks
them as Outlast's. An object with the same name but without that comment is left alone. Nothing is dropped
with CASCADE.
"""

from __future__ import annotations

import logging
from collections.abc import Collection
from typing import Any, Final

from psycopg import sql

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.wording import joined
from outlast._internal.places.attached import write_guard
from outlast._internal.places.attached.spec import LOAD_NAME, SIDE_EFFECTS
from outlast._internal.postgres.servers.timeline_marks import SEES_REPLICATION, TIMELINE_TABLE
from outlast._internal.postgres.servers.views import Connection

LOG: Final = logging.getLogger("outlast.plugins.attached.load_schema")

MARK: Final = "Created by Outlast for a test load; outlast detach removes it."

_EXISTING: Final = f"""
SELECT 'schema', obj_description(oid, 'pg_namespace') FROM pg_namespace WHERE nspname = '{LOAD_NAME}'
UNION ALL SELECT 'role', shobj_description(oid, 'pg_authid') FROM pg_roles WHERE rolname = '{LOAD_NAME}'
"""
_RIGHTS: Final = f"""
SELECT quote_ident(rolname), quote_ident(current_database()), {SEES_REPLICATION},
       has_database_privilege(current_database(), 'CREATE'), rolsuper OR rolcreaterole
FROM pg_roles WHERE rolname = current_user
"""
_CLIENTS: Final = f"SELECT pid FROM pg_stat_activity WHERE application_name = '{LOAD_NAME}'"
_TABLES: Final = (
    f"SELECT format('%I.%I', schemaname, tablename) FROM pg_tables WHERE schemaname = '{LOAD_NAME}'"
)
SIZE_BYTES: Final = f"SELECT coalesce(sum(pg_total_relation_size(name)), 0)::int8 FROM ({_TABLES}) AS t(name)"
_DROP_TRIGGERS: Final = """
SELECT quote_ident(evtname) FROM pg_event_trigger
WHERE evtenabled IN ('A', CASE current_setting('session_replication_role') WHEN 'replica' THEN 'R' ELSE 'O' END)
  AND evtevent NOT IN ('login', 'table_rewrite') AND (evttags IS NULL OR evttags && %s::text[])
ORDER BY 1
"""
_DATABASES_OF_ROLE: Final = f"""
SELECT DISTINCT datname, datname = current_database() FROM pg_shdepend JOIN pg_database d ON d.oid = dbid
WHERE refclassid = 'pg_authid'::regclass AND refobjid = to_regrole('{LOAD_NAME}') ORDER BY 1
"""
_CAN_LOG_IN: Final = f"SELECT 1 FROM pg_roles WHERE rolname = '{LOAD_NAME}' AND rolcanlogin"


class ManualCleanupError(UnavailableError):
    """The schema and the role were kept for the user to drop. The message has the reason and the SQL."""

    is_skippable = False


async def create(primary: Connection, members: Collection[str], *, may_fire_triggers: bool = False) -> bool:
    """Create the workload's schema, replacing any that an earlier run left. Return whether a new role owns it.

    If the user may not create roles, the user owns the schema instead. Raises UnavailableError if the user may not
    create a schema, or if a schema or role that is not Outlast's has the name. Raises psycopg.Error if a statement
    fails.

    Args:
        members: Additional users who may assume the role.
    """
    ((user, database, monitors, creates, creates_roles),) = await _rows(primary, _RIGHTS)
    if not creates:
        privilege = f"CREATE ON DATABASE {database}"
        raise UnavailableError(
            f"running a workload requires {privilege}, which {user} does not have",
            hint=f"GRANT {privilege} TO {user}",
        )
    if not monitors:
        LOG.warning(
            "warning: %s is not a member of pg_monitor, so replication lag will not be measured\nhint: GRANT "
            "pg_monitor TO %s",
            *(user, user),
        )
    for kind, comment in await _rows(primary, _EXISTING):
        if comment != MARK:
            raise UnavailableError(
                f"{kind} {LOAD_NAME} already exists and was not created by Outlast, so Outlast will not use or drop "
                "it",
                hint=f"rename that {kind}",
            )
    await drop(primary, may_fire_triggers=may_fire_triggers)
    async with primary.transaction():
        if creates_roles:
            await primary.execute(f"CREATE ROLE {LOAD_NAME} NOLOGIN")
            await primary.execute(f"COMMENT ON ROLE {LOAD_NAME} IS '{MARK}'")
            for member in (sql.SQL("CURRENT_USER"), *map(sql.Identifier, members)):
                # Send the member's name as UTF-8, whatever the database's encoding is. The member logs in with the
                # UTF-8 bytes of its name, so those are the bytes that PostgreSQL has stored for it.
                await primary.execute(f"GRANT {LOAD_NAME} TO {member.as_string()}".encode())
        owner = LOAD_NAME if creates_roles else "CURRENT_USER"
        await primary.execute(f"CREATE SCHEMA {LOAD_NAME} AUTHORIZATION {owner}")
        await primary.execute(f"COMMENT ON SCHEMA {LOAD_NAME} IS '{MARK}'")
        if not monitors:
            await primary.execute(f"CREATE TABLE {LOAD_NAME}.{TIMELINE_TABLE} (timeline int NOT NULL)")
            await primary.execute(f"ALTER TABLE {LOAD_NAME}.{TIMELINE_TABLE} OWNER TO {owner}")
    return bool(creates_roles)


async def drop(primary: Connection, *, may_fire_triggers: bool = False) -> list[str]:
    """Drop the schema and the role if Outlast created them, and return what was dropped.

    Raises:
        psycopg.Error: Another object depends on them, so nothing was dropped.
        ManualCleanupError: An event trigger would fire, and ``may_fire_triggers`` is not set. Or the role has
            objects in another database.
    """
    ours = [kind for kind, comment in await _rows(primary, _EXISTING) if comment == MARK]
    if not ours:
        return []
    has_role = "role" in ours
    if has_role:
        await _refuse_other_databases(primary)
    statements = await _drop_sql(primary, has_role=has_role)
    if not may_fire_triggers:
        await _refuse_event_triggers(primary, statements, has_role=has_role)
    async with primary.transaction():
        await primary.execute(statements.encode())
    return [f"{kind} {LOAD_NAME}" for kind in ours]


async def _drop_sql(primary: Connection, *, has_role: bool) -> str:
    if has_role:
        return f"DROP OWNED BY {LOAD_NAME} RESTRICT; DROP ROLE {LOAD_NAME};"
    statements = f"{write_guard.DROP}; DROP SCHEMA {LOAD_NAME} RESTRICT;"
    if tables := ", ".join(name for (name,) in await _rows(primary, _TABLES)):
        return f"DROP TABLE {tables} RESTRICT; {statements}"
    return statements


async def _forbid_login(primary: Connection) -> None:
    if await _rows(primary, _CAN_LOG_IN):
        await primary.execute(f"ALTER ROLE {LOAD_NAME} NOLOGIN")  # roles have no event triggers


async def _refuse_other_databases(primary: Connection) -> None:
    """Raise ManualCleanupError if the role has objects in a database that Outlast has no consent to change."""
    databases = await _rows(primary, _DATABASES_OF_ROLE)
    others = [f"the database {name}" for name, is_attached in databases if not is_attached]
    if not others:
        return
    await _forbid_login(primary)
    steps = "\nThen run this ".join(
        f"on the primary, in the database {name}:\n  DROP OWNED BY {LOAD_NAME} RESTRICT;"
        for name, _ in databases
    )
    raise ManualCleanupError(
        f"the role {LOAD_NAME} still has objects in {joined(others)}, and Outlast changes only the attached "
        f"database. If no workload is running there, run this {steps} DROP ROLE {LOAD_NAME};",
        hint="DROP OWNED fires event triggers. To skip all but those set to ENABLE ALWAYS, first run this in the "
        "same session, as a superuser:\n  SET session_replication_role = replica;",
    )


async def _refuse_event_triggers(primary: Connection, statements: str, *, has_role: bool) -> None:
    """If the drop would fire an event trigger, keep the role from logging in, and raise ManualCleanupError."""
    tags = ["DROP OWNED"] if has_role else ["DROP TABLE", "DROP FUNCTION", "DROP SEQUENCE", "DROP SCHEMA"]
    cursor = await primary.execute(_DROP_TRIGGERS, [tags])
    triggers = [f"the event trigger {name}" for (name,) in await cursor.fetchall()]
    if not triggers:
        return
    kept = f"the schema {LOAD_NAME}"
    if has_role:
        kept += " and its role, which cannot log in"
        await _forbid_login(primary)
    raise ManualCleanupError(
        f"the cleanup would fire {joined(triggers)}, so Outlast has left {kept}. If firing does no harm, run this "
        f"on the primary, in the database {primary.info.dbname}:\n  {statements}",
        hint=f"or add --allow {SIDE_EFFECTS} to outlast attach, and then run outlast detach",
    )


async def active_clients(primary: Connection) -> int:
    """Return how many workload clients, from any machine, were active in the last 3 s. Raises psycopg.Error."""
    # A pooler's connections keep an earlier client's application_name, so the name alone could count clients that
    # are gone. Also require the workload's schema to exist, because no workload runs without it.
    is_active = f"state_change > now() - interval '3 s' AND to_regnamespace('{LOAD_NAME}') IS NOT NULL"
    return len(await _rows(primary, f"{_CLIENTS} AND {is_active}"))


async def _rows(connection: Connection, query: str) -> list[tuple[Any, ...]]:
    return await (await connection.execute(query.encode())).fetchall()
