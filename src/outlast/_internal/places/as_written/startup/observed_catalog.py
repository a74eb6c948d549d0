"""Gives a new lab the roles, grants, role settings and physical slots that ``outlast collect`` saw.

What production has is added before the standbys are cloned. What it lacks is taken away once the lab has started,
because the start needs rights that production may have lost since its own.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Collection, Mapping
from typing import Final

import psycopg
from psycopg import errors, sql

from outlast._internal.base.errors import ClusterError
from outlast._internal.deployment.facts.catalog_queries import RESTRICTED_FUNCTIONS, ROLE_SETTINGS, ROLES
from outlast._internal.deployment.facts.model import FACTS_FILE, ROLE_ATTRIBUTES, RoleFact, RoleSetting
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.stack.passwords import RANDOM_PASSWORD, password_of, pgpool_logins
from outlast._internal.places.as_written.production import observed
from outlast._internal.places.as_written.production.auth_query import auth_users
from outlast._internal.places.as_written.production.entry import pooler_passwords
from outlast._internal.places.as_written.production.settings import server_settings
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.postgres.servers.views import Connection

TIMEOUT_S: Final = 30.0
_APPLIED: Final = (
    "synchronous_commit",
    "lock_timeout",
    "idle_in_transaction_session_timeout",
    "idle_session_timeout",
    "tcp_user_timeout",
    "tcp_keepalives_idle",
    "tcp_keepalives_interval",
    "tcp_keepalives_count",
)
"""The role settings that are copied to the lab, because they affect a failover.

Other settings, such as search_path, are specific to the user's application.
"""
_ROLE_NAMES: Final = "SELECT rolname FROM pg_roles"
_DATABASE_NAMES: Final = "SELECT datname FROM pg_database"


async def add_missing_roles(cluster: StackCluster, stack: Stack, primary: str) -> None:
    """Create production's roles with their memberships, and copy their settings. Raises psycopg.Error."""
    if not observed.has_catalog(stack):
        return
    roles = observed.observed_roles(stack)
    passwords = {**pooler_passwords(stack), **_patroni_passwords(stack), **cluster.credentials.passwords}
    async with await cluster.connect(primary, timeout_s=TIMEOUT_S) as connection:
        await connection.execute(
            "SET log_statement = none; SET log_min_duration_statement = -1; SET log_min_error_statement = panic"
        )
        existing = await _names(connection, _ROLE_NAMES)
        for name in sorted(roles.keys() - existing):
            password = passwords.get(name) or password_of(stack, name)
            stated = sql.Literal(None if password == RANDOM_PASSWORD else password)
            await _execute(
                connection, "CREATE ROLE {} {} PASSWORD {}", name, _attributes(roles[name]), stated
            )
        existing.update(roles)
        for role in roles.values():
            for group in sorted(existing.intersection(role.member_of)):
                await _execute(connection, "GRANT {} TO {}", group, role.name)
        await _match_settings(connection, stack)


async def match_observed_catalog(cluster: StackCluster, stack: Stack) -> None:
    """Make a started lab's roles equal to production's, and add its physical slots. Raises ClusterError."""
    if not observed.has_catalog(stack):
        return
    primary = await cluster.primary() or cluster.spec.primary().name
    # The probes and the workload must be able to log in.
    own = (cluster.facts["superuser"], cluster.spec.user)
    roles = {name: role for name, role in observed.observed_roles(stack).items() if name not in own}
    try:
        async with await cluster.connect(primary, timeout_s=TIMEOUT_S) as connection:
            await _match_attributes(connection, roles)
            await _match_functions(connection, roles)
            await _match_database_access(connection, roles)
            await _remove_roles(connection, _absent_roles(stack, cluster.spec.database).difference(own))
            await _match_settings(connection, stack)
            await _add_physical_slots(connection, cluster, stack)
    except psycopg.Error as error:
        raise ClusterError(f"cannot copy the roles and slots in {FACTS_FILE}: {one_line(error)}") from error


async def _execute(connection: Connection, template: str, *parts: str | sql.Composable) -> None:
    """Run a statement. Each part that is a string is quoted as an identifier."""
    quoted = [sql.Identifier(part) if isinstance(part, str) else part for part in parts]
    await connection.execute(sql.SQL(template).format(*quoted))


async def _names(connection: Connection, query: str) -> set[str]:
    return {row[0] async for row in await connection.execute(query)}


async def _lab_roles(connection: Connection, names: Collection[str]) -> list[RoleFact]:
    ((roles,),) = await (await connection.execute(ROLES)).fetchall()
    return [RoleFact(**role) for role in roles if role["name"] in names]


def _patroni_passwords(stack: Stack) -> dict[str, str]:
    members = reversed(list(Deployment.of(stack).patroni.members.values()))
    logins = [member.login(role) for member in members for role in ("superuser", "replication", "rewind")]
    return {login["username"].text: login["password"].text for login in logins}


def _attributes(role: RoleFact) -> sql.SQL:
    return sql.SQL(" ".join(word if word in role.attributes else f"NO{word}" for word in ROLE_ATTRIBUTES))


async def _match_attributes(connection: Connection, roles: Mapping[str, RoleFact]) -> None:
    for current in await _lab_roles(connection, roles):
        role = roles[current.name]
        await _execute(
            connection,
            "ALTER ROLE {} {} CONNECTION LIMIT {} VALID UNTIL {}",
            role.name,
            _attributes(role),
            sql.Literal(role.connection_limit),
            sql.Literal("epoch" if role.is_expired else "infinity"),
        )
        for group in set(current.member_of).difference(role.member_of):
            await _execute(connection, "REVOKE {} FROM {} CASCADE", group, role.name)


async def _match_functions(connection: Connection, roles: Mapping[str, RoleFact]) -> None:
    """Revoke and grant EXECUTE. A signature becomes SQL only if the lab's own server has returned it."""
    for current in await _lab_roles(connection, roles):
        for extra in set(current.functions).difference(roles[current.name].functions):
            await _execute(
                connection, "REVOKE ALL ON ROUTINE {} FROM {}, PUBLIC", sql.SQL(extra), current.name
            )
    known = await _names(connection, RESTRICTED_FUNCTIONS)
    for current in await _lab_roles(connection, roles):
        for missing in known.intersection(roles[current.name].functions).difference(current.functions):
            await _execute(connection, "GRANT EXECUTE ON ROUTINE {} TO {}", sql.SQL(missing), current.name)


async def _match_database_access(connection: Connection, roles: Mapping[str, RoleFact]) -> None:
    everyone = await _names(connection, f"{_ROLE_NAMES} WHERE rolname !~ '^pg_'")
    for database in await _names(connection, _DATABASE_NAMES):
        barred = {role.name for role in roles.values() if database in role.barred_databases}
        if not barred:
            continue
        for name in everyone & barred:
            await _execute(connection, "REVOKE CONNECT ON DATABASE {} FROM {}, PUBLIC", database, name)
        for name in everyone - barred:
            await _execute(connection, "GRANT CONNECT ON DATABASE {} TO {}", database, name)


def _absent_roles(stack: Stack, database: str) -> set[str]:
    """Return the roles that the cluster's programs log in with, but that production lacks."""
    between_nodes = [user for node in Deployment.of(stack).nodes for _, user in node.logins.values()]
    needed = (*between_nodes, *pgpool_logins(stack), *auth_users(stack, database))
    return {name for name in needed if observed.lacks_role(stack, name)}


async def _remove_roles(connection: Connection, names: set[str]) -> None:
    """Rename roles. They could not be dropped while they have objects or grants in any database."""
    for number, name in enumerate(sorted(names & await _names(connection, _ROLE_NAMES))):
        await _execute(connection, "ALTER ROLE {} RENAME TO {}", name, f"outlast_absent_{number}")


async def _match_settings(connection: Connection, stack: Stack) -> None:
    wanted = [setting for setting in observed.role_settings(stack) if setting.name in _APPLIED]
    current = [RoleSetting(**row) async for (row,) in await connection.execute(ROLE_SETTINGS)]
    for setting in current:
        if setting.name in _APPLIED and setting not in wanted:
            await _execute(connection, "ALTER {} RESET {}", _scope(setting), setting.name)
    roles = {"", *await _names(connection, _ROLE_NAMES)}
    databases = {"", *await _names(connection, _DATABASE_NAMES)}
    for setting in wanted:
        if setting not in current and setting.role in roles and setting.database in databases:
            value = sql.Literal(setting.value)
            await _execute(connection, "ALTER {} SET {} = {}", _scope(setting), setting.name, value)


def _scope(setting: RoleSetting) -> sql.Composed:
    scope = sql.SQL("ROLE {}").format(sql.Identifier(setting.role) if setting.role else sql.SQL("ALL"))
    if setting.database:
        scope += sql.SQL(" IN DATABASE {}").format(sql.Identifier(setting.database))
    return scope


async def _add_physical_slots(connection: Connection, cluster: StackCluster, stack: Stack) -> None:
    """Create the slots of consumers outside the cluster. The members' own depend on which node is the primary."""
    members = {re.sub("[-.]", "_", host["member"].lower()) for host in cluster.facts["hosts"].values()}
    members.update(setting.text for setting in server_settings(stack, "primary_slot_name"))
    named = {slot.name for slot in cluster.named_features.slots}
    for slot in observed.observed_slots(stack):
        if (
            slot.is_logical
            or slot.name in members | named
            or slot.name.startswith(("repmgr_slot_", "pgautofailover_standby_"))
        ):
            continue
        with contextlib.suppress(errors.DuplicateObject):
            await connection.execute("SELECT pg_create_physical_replication_slot(%s)", [slot.name])
