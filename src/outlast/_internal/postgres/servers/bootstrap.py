"""Creates a cluster's initial data directories from a template (the seed), and the roles on its first primary.

All servers start from copies of one stopped server's data directory, so the standbys can stream from the
primary without a base backup.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.sql_quoting import identifier as identifier
from outlast._internal.base.sql_quoting import literal as literal
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.interfaces.startup import ONLY_OWN_CLIENTS
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.postgres.servers.scram import ITERATIONS, verifier
from outlast._internal.postgres.servers.seed import (
    SUPERUSER,
    cached_seed,
    copy_seed,
    initdb,
    make_seed,
    run_single_user,
)
from outlast._internal.postgres.servers.server import PostgresServer
from outlast._internal.postgres.servers.settings import REPLICATOR
from outlast._internal.postgres.servers.views import Connection, standby_views
from outlast._internal.postgres.servers.wal_disk import move_wal


async def not_streaming(connection: Connection, standbys: Iterable[str]) -> str:
    """Return the name and state of the first standby that is not streaming, or "" if all are."""
    states = {standby.name: standby.state for standby in await standby_views(connection)}
    return next((f"{name} is {states.get(name)}" for name in standbys if states.get(name) != "streaming"), "")


async def make_data(
    lab: Lab,
    spec: ClusterSpec,
    passwords: Credentials,
    servers: Mapping[str, PostgresServer],
    timeout_s: float,
    *,
    roles: Sequence[str] = (),
) -> None:
    """Create identical data directories, so that standbys need no base backup. Raises ClusterError.

    The primary also gets the cluster's roles and database, and the SQL statements in ``roles`` are run on it.
    """
    primary = servers[spec.primary().name]
    seed = await the_seed(lab, spec, primary.install)
    await copy_seed(lab, seed, primary.data)
    others = (server.data for server in servers.values() if server is not primary)
    await asyncio.gather(
        _create_roles(lab, spec, passwords, primary, timeout_s, roles),
        *(copy_seed(lab, seed, data) for data in others),
    )
    for node in spec.nodes:
        if spec.wal_disks and node.name in servers:
            await asyncio.to_thread(move_wal, lab, node.name, servers[node.name].data)


async def make_empty_data(
    lab: Lab, spec: ClusterSpec, passwords: Credentials, server: PostgresServer, timeout_s: float
) -> None:
    """Create a data directory for the server's version, with the cluster's roles and an empty database.

    Raises ClusterError.
    """
    await copy_seed(lab, await the_seed(lab, spec, server.install), server.data)
    await _create_roles(lab, spec, passwords, server, timeout_s, ())


async def make_witness_data(
    lab: Lab, spec: ClusterSpec, server: PostgresServer, statements: Sequence[str], timeout_s: float
) -> None:
    """Create a data directory with its own system identifier, and run SQL in it before its server starts."""
    await initdb(lab, server.install, server.data, checksums=spec.checksums)
    await run_single_user(lab, server.install, server.data, statements, timeout_s)


async def the_seed(lab: Lab, spec: ClusterSpec, install: PostgresInstall) -> Path:
    """Return an installation's seed (its template data directory), and create the seed if it is not cached yet."""
    return cached_seed(install, checksums=spec.checksums) or await make_seed(
        lab, install, checksums=spec.checksums
    )


async def _create_roles(
    lab: Lab,
    spec: ClusterSpec,
    passwords: Credentials,
    server: PostgresServer,
    timeout_s: float,
    roles: Sequence[str],
) -> None:
    """Set the superuser's password, and create the other roles and the database, before the server first starts.

    Single-user mode is used so that the server never accepts a connection without a password. The statements go
    to standard input, so no password appears on a command line.
    """
    there = spec.database == SUPERUSER  # The database "postgres" always exists.
    how = (
        f"ALTER DATABASE {SUPERUSER} OWNER TO"
        if there
        else f"CREATE DATABASE {identifier(spec.database)} OWNER"
    )
    statements = [
        f"ALTER ROLE {SUPERUSER} {password(passwords, SUPERUSER)}",
        f"CREATE ROLE {REPLICATOR} REPLICATION LOGIN {password(passwords, REPLICATOR)}",
        f"CREATE ROLE {identifier(spec.user)} LOGIN {password(passwords, spec.user)} IN ROLE pg_monitor",
        f"{how} {identifier(spec.user)}",
        *roles,
    ]
    await run_single_user(lab, server.install, server.data, statements, timeout_s)


def password(passwords: Credentials, user: str) -> str:
    """Return the ``PASSWORD`` clause for a role. An ASCII password is replaced with its SCRAM verifier."""
    # Use a single SCRAM iteration if only Outlast's clients log in. Key stretching adds no security to a password
    # of 144 random bits, and takes most of a login's CPU time. Other clients get the usual count, because some
    # drivers reject a low one.
    iterations = 1 if ONLY_OWN_CLIENTS.get() else ITERATIONS
    return f"PASSWORD {literal(verifier(passwords.password(user), iterations=iterations))}"
