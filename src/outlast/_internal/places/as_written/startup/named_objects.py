"""Creates the roles, databases and slots that the user's files name, and that production must therefore have."""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final

import psycopg
from psycopg import errors, sql

from outlast._internal.base.errors import ClusterError
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.postgres.servers.views import Connection

TIMEOUT_S: Final = 60.0
_WITHOUT_PASSWORD: Final = "SELECT FROM pg_authid WHERE rolname = %s AND rolpassword IS NULL"
_LOGICAL: Final = "SELECT pg_create_logical_replication_slot(%s, 'pgoutput')"
_PHYSICAL: Final = "SELECT pg_create_physical_replication_slot(%s, true)"
_REFUSED_BY_SETTINGS: Final = (errors.ObjectNotInPrerequisiteState, errors.ConfigurationLimitExceeded)
"""The errors for too low a wal_level or max_replication_slots. A run then reports the slot as missing."""


async def add_named_databases(cluster: StackCluster, connection: Connection) -> None:
    """Create the databases that the user's own scripts have not created. Raises psycopg.Error."""
    for database in cluster.named_features.databases:
        with contextlib.suppress(errors.DuplicateDatabase):
            await connection.execute(sql.SQL("CREATE DATABASE {}").format(sql.Identifier(database)))


async def add_named_roles_and_slots(cluster: StackCluster) -> None:
    """Create the roles and the slots that the user's own scripts and data have not created. Raises ClusterError."""
    if not (cluster.named_features.roles or cluster.named_features.supplied_slots):
        return
    primary = await cluster.primary() or cluster.spec.primary().name
    try:
        await _add_roles(cluster, primary)
        await _add_slots(cluster, primary)
    except psycopg.Error as error:
        raise ClusterError(f"cannot create what your files name on {primary}: {one_line(error)}") from error


async def _add_roles(cluster: StackCluster, primary: str) -> None:
    """Create the roles. One that exists gets a password only if it has none, like those that ``collect`` saw."""
    async with await cluster.connect(primary, timeout_s=TIMEOUT_S) as connection:
        await connection.execute("SET log_statement = none; SET log_min_duration_statement = -1")
        for name in cluster.named_features.roles:
            role, password = sql.Identifier(name), cluster.credentials.password(name)
            with contextlib.suppress(errors.DuplicateObject):
                await connection.execute(sql.SQL("CREATE USER {}").format(role))
            if (await connection.execute(_WITHOUT_PASSWORD, [name])).rowcount:
                await connection.execute(sql.SQL("ALTER ROLE {} PASSWORD {}").format(role, password))


async def _add_slots(cluster: StackCluster, primary: str) -> None:
    slots = cluster.named_features.supplied_slots
    for slot in slots:
        async with await cluster.connect(
            primary, database=slot.database or "postgres", timeout_s=TIMEOUT_S
        ) as connection:
            with contextlib.suppress(errors.DuplicateObject, *_REFUSED_BY_SETTINGS):
                await connection.execute(_LOGICAL if slot.database else _PHYSICAL, [slot.name])
    if slots and cluster.facts["manager"] == "patroni":
        # Patroni may drop an unknown slot in its next cycle. That must not seem to be the effect of a fault.
        await asyncio.sleep(Deployment.of(stack_of(cluster.spec)).patroni.dynamic.timing["loop_wait"] + 1)
