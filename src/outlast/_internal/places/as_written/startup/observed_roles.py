"""Recreates production's roles and PgBouncer's ``auth_query`` in a new lab's database."""

from __future__ import annotations

from typing import Final

import psycopg
from psycopg import sql

from outlast._internal.base.errors import ClusterError
from outlast._internal.deployment.facts.model import AuthFunction
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.pgbouncer import pgbouncer_of
from outlast._internal.deployment.services import running
from outlast._internal.deployment.settings import auth_function_name
from outlast._internal.places.as_written.production.auth_query import auth_users, supplied_function
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.startup.observed_catalog import add_missing_roles

TIMEOUT_S: Final = 30.0
_DEFINITION: Final = """
SELECT pg_get_functiondef(pg_proc.oid) FROM pg_proc JOIN pg_namespace ON pg_namespace.oid = pronamespace
WHERE nspname = %s AND proname = %s
"""


async def add_observed_roles(cluster: StackCluster, stack: Stack, node: str) -> None:
    """Add production's roles, and set up ``auth_query``. Raises ClusterError or psycopg.Error.

    `node` must be the primary, and the workload's role and database must already exist.
    """
    await _add_auth_query(cluster, stack, node)
    await add_missing_roles(cluster, stack, node)


async def _add_auth_query(cluster: StackCluster, stack: Stack, node: str) -> None:
    if not (users := auth_users(stack, cluster.spec.database)):
        return
    function = await _auth_function(cluster, stack, node)
    for user, password in users.items():
        role = sql.Identifier(user)
        async with await cluster.connect(node, timeout_s=TIMEOUT_S) as connection:
            await connection.execute("SET log_statement = none; SET log_min_duration_statement = -1")
            if not (await connection.execute("SELECT FROM pg_roles WHERE rolname = %s", [user])).rowcount:
                await connection.execute(sql.SQL("CREATE USER {} PASSWORD {}").format(role, password or None))
        for database in dict.fromkeys(("postgres", cluster.spec.database, *cluster.named_features.databases)):
            async with await cluster.connect(node, database=database, timeout_s=TIMEOUT_S) as connection:
                if function:
                    await _create(connection, function, user)
                else:
                    await connection.execute(
                        sql.SQL("GRANT SELECT ON pg_shadow, pg_authid TO {}").format(role)
                    )


async def _auth_function(cluster: StackCluster, stack: Stack, node: str) -> AuthFunction | None:
    """Return the SQL function that PgBouncer's ``auth_query`` calls, or None if it is not found.

    The definition that ``outlast collect`` read in production is preferred. Otherwise the lab's databases are
    searched if one of the user's scripts creates the function, and the lab supplies it if none does.
    """
    observed = [host.auth_function for host in stack.observed.hosts] if stack.observed else []
    if function := next(filter(None, observed), None):
        return function
    if supplied := supplied_function(stack):
        return supplied.function
    queries = (pgbouncer_of(service).value("auth_query") for service in running(stack, "pgbouncer"))
    if not (called := next(filter(None, map(auth_function_name, queries)), None)):
        return None
    schema, name = called[0] or "public", called[1]
    async with await cluster.connect(node, timeout_s=TIMEOUT_S) as connection:
        cursor = await connection.execute("SELECT datname FROM pg_database WHERE datallowconn")
        databases = await cursor.fetchall()
    for (database,) in databases:
        async with await cluster.connect(node, database=database, timeout_s=TIMEOUT_S) as connection:
            if row := await (await connection.execute(_DEFINITION, [schema, name])).fetchone():
                return AuthFunction(schema, name, row[0])
    return None


async def _create(connection: psycopg.AsyncConnection[object], function: AuthFunction, user: str) -> None:
    schema = sql.Identifier(function.schema)
    try:
        await connection.execute(sql.SQL("CREATE SCHEMA IF NOT EXISTS {}").format(schema))
        await connection.execute(
            sql.SQL("GRANT USAGE ON SCHEMA {} TO {}").format(schema, sql.Identifier(user))
        )
        await connection.execute(function.definition.encode())
    except psycopg.Error as error:
        raise ClusterError(
            f"cannot create {function.name}, which PgBouncer's auth_query calls: {error.diag.message_primary}",
            hint="create it, with what it needs, in the primary's /etc/first-boot.sh",
        ) from error
