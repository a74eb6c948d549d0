"""Chooses two PostgreSQL logins for a cluster that was found over SSH.

The workload's clients use one. Outlast uses the other to observe each server directly.
"""

from __future__ import annotations

import getpass
import logging
import os
from typing import Final, NamedTuple

import psycopg
from psycopg.conninfo import make_conninfo

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.model.pgbouncer import pgbouncer_of
from outlast._internal.deployment.services import running
from outlast._internal.deployment.stack.facts import logins
from outlast._internal.places.as_written.production.entry import application
from outlast._internal.places.attached.attachment import amended
from outlast._internal.places.attached.spec import LOAD_NAME, AttachedSpec
from outlast._internal.places.attached.ssh.site import ObservedSite
from outlast._internal.postgres.servers.any_encoding import open_connection
from outlast._internal.postgres.servers.remote_probe import (
    CONNECT_TIMEOUT_S,
    LOOK_TIMEOUT_S,
    defaults,
    one_line,
)
from outlast._internal.postgres.servers.views import fetch_within

LOG: Final = logging.getLogger("outlast.plugins.attached")

_GUESSES_MAX: Final = 4
_RIGHTS: Final = "SELECT current_database(), has_database_privilege(current_database(), 'CREATE')"
_HOW: Final = "put the password in ~/.pgpass or PGPASSWORD, and name another role with PGUSER and PGDATABASE"


class _Login(NamedTuple):
    """The result of one login attempt.

    Attributes:
        database: The database's name on the server, which may differ from a pooler's alias.
        may_create: Whether the role has the CREATE privilege on the database.
        is_borrowed: Whether the password came from Patroni's configuration.
        error: Why the login failed, or "" if it worked.
    """

    user: str
    database: str
    may_create: bool = False
    is_borrowed: bool = False
    error: str = ""


def stated_login() -> dict[str, str]:
    """Return the ``user`` and ``dbname`` that are set in libpq's environment variables or service file."""
    stated = {key: value for key, value in defaults().items() if key in ("user", "dbname")}
    if "PGUSER" not in os.environ and stated.get("user") == getpass.getuser():
        del stated["user"]
    return stated


async def with_logins(found: AttachedSpec, site: ObservedSite) -> AttachedSpec:
    """Return the spec with the best logins found. Raises ClusterError if none reaches a server directly."""
    superuser = logins(site.stack)["superuser"][0]
    tried: list[tuple[str, _Login]] = []
    for user, database in _guesses(site, superuser):
        alias = stated_login().get("dbname") or _pooler_name(site, database)
        dsn = make_conninfo(found.clients, user=user, dbname=alias)
        tried.append((dsn, await _log_in(found, dsn, user, database, superuser)))
        if not tried[-1][1].error:
            break
    clients, client = tried[0] if tried[-1][1].error else tried[-1]
    if client.error:
        LOG.warning(
            "warning: no workload can run yet, because no login works at %s: %s\nhint: %s; then attach again",
            *(found.clients, _errors([login for _, login in tried]), _HOW),
        )
    users = (client.user, superuser) if "user" in stated_login() else (superuser, client.user)
    hosts = ",".join(node.host for node in found.nodes)
    servers = make_conninfo(host=hosts, port=",".join(str(node.port) for node in found.nodes))
    direct: list[_Login] = []
    for user in dict.fromkeys(users):
        dsn = make_conninfo(servers, user=user, dbname=client.database)
        direct.append(await _log_in(found, dsn, user, client.database, superuser))
        if direct[-1].may_create:
            break
    probes = min(direct, key=lambda login: (bool(login.error), not login.may_create))
    if probes.error:
        raise ClusterError(
            f"cannot log in to any server directly, which Outlast needs to observe them: {_errors(direct)}",
            hint=f"{_HOW}; pg_hba.conf must admit that role from this machine",
        )
    return amended(
        found,
        clients=clients,
        user=probes.user,
        database=probes.database,
        borrows_password=probes.is_borrowed or client.is_borrowed,
    )


def _guesses(site: ObservedSite, superuser: str) -> list[tuple[str, str]]:
    """Return the (role, database) pairs to try logging in with, the most likely first.

    The pairs come from the application's open sessions, the databases' owners and the configuration files. The
    superuser comes last. If the user has set a role for libpq, only that role is tried.
    """
    primary, stated = site.primary, stated_login()
    pairs: list[tuple[str, str]] = []
    if primary:
        pairs += [
            (role, session.database)
            for role in primary.application_roles
            for session in primary.sessions
            if session.role == role
        ]
        pairs += [(owner, database) for database, owner in primary.database_owners.items()]
        user, database, _alias = application(site.stack)
        pairs += [(user, database)] if database in primary.database_owners else []
    pairs = [pair for pair in pairs if pair[0] not in (LOAD_NAME, "repmgr")]
    pairs.sort(key=lambda pair: (pair[0] == superuser, pair[1] == "postgres"))
    if "dbname" in stated:
        real = _server_name(site, stated["dbname"])
        pairs = [(user, real) for user, database in sorted(pairs, key=lambda pair: pair[1] != real)]
    usual = pairs[0][1] if pairs else stated.get("dbname", "postgres")
    if user := stated.get("user", ""):
        return [next((pair for pair in pairs if pair[0] == user), (user, usual))]
    ordinary = list(dict.fromkeys(pair for pair in pairs if pair[0] != superuser))
    return [*ordinary[:_GUESSES_MAX], (superuser, usual)]


def _pooled_databases(site: ObservedSite) -> dict[str, str]:
    """Map each PgBouncer database alias to the name on the server. Aliases whose names suggest reads are skipped."""
    poolers = map(pgbouncer_of, running(site.stack, "pgbouncer"))
    listed = (database for pooler in poolers for database in pooler.databases.values())
    return {database.name: database.dbname for database in listed if not database.is_named_for_reads}


def _server_name(site: ObservedSite, alias: str) -> str:
    return _pooled_databases(site).get(alias, alias)


def _pooler_name(site: ObservedSite, database: str) -> str:
    aliases = [alias for alias, real in _pooled_databases(site).items() if real == database]
    return database if database in aliases or not aliases else aliases[0]


async def _log_in(found: AttachedSpec, dsn: str, user: str, database: str, superuser: str) -> _Login:
    """Try to log in with the password that libpq finds.

    If that fails for the superuser, try the password from Patroni's configuration.
    """
    dsn, error = make_conninfo(dsn, **found.connection), ""
    # Patroni's password is passed in a password file. libpq ignores that file if PGPASSWORD or a service file
    # supplies a password, so there is no second attempt in that case.
    may_borrow = found.manager == "patroni" and user == superuser and "password" not in defaults()
    secrets = found.secrets if may_borrow else None
    for is_borrowed in (False, True) if secrets else (False,):
        if is_borrowed and secrets:
            await secrets.fill_passfile()
            dsn = make_conninfo(dsn, passfile=secrets.passfile)
        try:
            connecting = open_connection(
                dsn,
                autocommit=True,
                prepare_threshold=None,
                application_name="outlast",
                connect_timeout=int(scaled(CONNECT_TIMEOUT_S)),
            )
            async with await connecting as connection:
                ((database, may_create),) = await fetch_within(connection, _RIGHTS, scaled(LOOK_TIMEOUT_S))
        except (psycopg.Error, OSError) as failure:
            error = one_line(failure).partition(" Multiple connection attempts")[0] or "no response"
        else:
            return _Login(user, database, may_create, is_borrowed)
    return _Login(user, database, error=error)


def _errors(tried: list[_Login]) -> str:
    return "; ".join(f"as {login.user} to {login.database}: {login.error}" for login in tried)
