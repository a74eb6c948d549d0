"""Points Django's PostgreSQL databases at a cluster. Imported only in a project that uses pytest-django."""

from __future__ import annotations

from typing import Any, Final

import psycopg
from django.db import Error, connections
from django.db.backends.base.base import NO_DB_ALIAS
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.frontends.api.base import ClusterHandle
from outlast._internal.frontends.api.lab_cluster import OwnCluster
from outlast._internal.lab.routes.registry import DEFAULT_ROUTE, own_route
from outlast._internal.places.attached.guarded import AttachedCluster

CONNECT_TIMEOUT_S: Final = 10
SERVER_OPTIONS: Final = ("host", "hostaddr", "port", "dbname", "user", "password", "passfile", "service")
"""The keys in a Django database's OPTIONS that hold the original server's address and credentials.

They are dropped when the database is pointed at the cluster.
"""


def postgres_connections() -> list[Any]:
    """Return this thread's connection for each PostgreSQL alias."""
    return [connection for connection in connections.all() if connection.vendor == "postgresql"]


def database_names() -> dict[str, str]:
    """Return the database that each PostgreSQL alias uses now."""
    return {connection.alias: connection.settings_dict["NAME"] for connection in postgres_connections()}


def close_connections() -> None:
    """Close this thread's connections and the pools, so that the next query finds the current primary."""
    for connection in postgres_connections():
        connection.close()
        if hasattr(connection, "close_pool"):  # since Django 5.1
            connection.close_pool()


def prevent_connections() -> None:
    """Make Django's new connections fail at once.

    Django's cleanup has no timeouts, and could hang on a broken cluster.
    """
    for connection in postgres_connections():
        connection.settings_dict.update(HOST="/the-cluster-did-not-recover", PORT="", OPTIONS={})


def check_settings() -> None:
    """Raise ConfigError if the project's ``DATABASES`` cannot all be pointed at one cluster safely."""
    if connections["default"].vendor != "postgresql":
        raise ConfigError(
            f"DATABASES['default'] uses {connections['default'].settings_dict['ENGINE']}",
            hint="set its ENGINE to django.db.backends.postgresql",
        )
    owners: dict[str, Any] = {}
    for connection in postgres_connections():
        settings = connection.settings_dict
        if settings["TEST"]["MIRROR"]:
            continue
        name = settings["TEST"]["NAME"] or f"test_{settings['NAME']}"
        hint = f"give DATABASES[{connection.alias!r}]['TEST']['NAME'] a name of its own"
        if name == settings["NAME"]:
            raise ConfigError(f"Django would drop {name}, because it is also the test database", hint=hint)
        owner = owners.setdefault(name, connection)
        if owner.creation.test_db_signature() != connection.creation.test_db_signature():
            raise ConfigError(
                f"the aliases {owner.alias} and {connection.alias} are on different servers, but would share {name}",
                hint=f"{hint}, or set ['TEST']['MIRROR'] for a replica",
            )


def is_lab(cluster: ClusterHandle) -> bool:
    """Whether Outlast created the cluster."""
    return isinstance(cluster, OwnCluster) and not isinstance(cluster.running, AttachedCluster)


def allow_creating_databases(cluster: ClusterHandle) -> None:
    """Grant CREATEDB to the application user in a lab. Do nothing on a cluster that Outlast did not create."""
    _execute_in_lab(cluster, sql.SQL("ALTER ROLE {} CREATEDB").format(sql.Identifier(cluster.endpoints.user)))


def end_sessions(cluster: ClusterHandle) -> None:
    """Close the sessions that would block DROP DATABASE.

    These are Django's own connections, including those of test mirrors. In a lab, all other sessions on the test
    databases are terminated too, such as those of a connection pooler.
    """
    close_connections()
    names = [name for name in database_names().values() if name != cluster.endpoints.database]
    query = sql.SQL("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = ANY({})")
    _execute_in_lab(cluster, query.format(names))


def _execute_in_lab(cluster: ClusterHandle, statement: sql.Composed) -> None:
    async def execute() -> None:
        try:
            async with await cluster._connect() as connection:  # noqa: SLF001 - hidden from users
                await connection.execute(statement)
        except psycopg.Error as error:
            raise ClusterError(f"{statement.as_string()} failed on {cluster.name}: {error}") from error

    if is_lab(cluster):
        cluster._runner.run(execute())  # noqa: SLF001 - hidden from users


def wait_until_usable(cluster: ClusterHandle, route: str | None) -> None:
    """Wait until the cluster is healthy and Django's address leads to the primary. Raises ClusterError."""

    def reaches_primary() -> bool:
        with psycopg.connect(_dsn(cluster, route), autocommit=True) as connection:
            return connection.execute("/*NO LOAD BALANCE*/ SELECT pg_is_in_recovery()").fetchone() == (False,)

    cluster.wait_until("healthy")
    cluster._wait_for(reaches_primary, "Django's address to lead to the primary", None)  # noqa: SLF001 - hidden from users


def point_at(cluster: ClusterHandle, route: str | None) -> None:
    """Replace the address and the credentials of each PostgreSQL alias, and keep its other settings."""
    address, endpoints = conninfo_to_dict(_dsn(cluster, route)), cluster.endpoints
    defaults = {"target_session_attrs": address["target_session_attrs"], **(endpoints.others or {})}
    credentials: dict[str, object] = {
        key: address[key] for key in ("hostaddr", "passfile", "sslrootcert") if key in address
    }
    if is_lab(cluster):
        credentials["password"] = ""  # makes libpq ignore PGPASSWORD and use the password file
    close_connections()
    for connection in postgres_connections():
        # This is the same dict as in settings.DATABASES, so the change applies to all threads.
        settings = connection.settings_dict
        kept = {key: value for key, value in settings["OPTIONS"].items() if key not in SERVER_OPTIONS}
        settings.update(
            HOST=address["host"],
            PORT=address["port"],
            USER=endpoints.user,
            PASSWORD="",
            OPTIONS=defaults | kept | credentials,
        )


def _dsn(cluster: ClusterHandle, route: str | None) -> str:
    if isinstance(cluster, OwnCluster) and is_lab(cluster):
        route = route or own_route(cluster.running)
        if route not in (DEFAULT_ROUTE, "entry"):  # cluster.dsn() handles these two routes
            # The proxy chooses the server, so libpq must accept whichever server it gets.
            return make_conninfo(cluster.route(route), target_session_attrs="any")
    return cluster.dsn()


def check_access(cluster: ClusterHandle, *, creates_database: bool) -> None:
    """Raise ConfigError unless each alias can connect with its OPTIONS, and may create its test database."""
    for connection in postgres_connections():
        settings = connection.settings_dict | {"NAME": cluster.endpoints.database}
        settings["OPTIONS"] = settings["OPTIONS"] | {"connect_timeout": CONNECT_TIMEOUT_S}
        probe = type(connection)(settings, alias=NO_DB_ALIAS)
        try:
            with probe.cursor() as cursor:
                cursor.execute("SELECT rolcreatedb OR rolsuper FROM pg_roles WHERE rolname = current_user")
                (allowed,) = cursor.fetchone()
        except Error as error:
            reason = str(error).partition("\n")[0]
            raise ConfigError(
                f"DATABASES[{connection.alias!r}] cannot connect to {cluster.name}: {reason}",
                hint="check its OPTIONS; if they require TLS, add tls=on to ha_cluster",
            ) from error
        finally:
            probe.close()
        if creates_database and not allowed:
            raise ConfigError(
                f"the user {settings['USER']} may not create Django's test database on {cluster.name}",
                hint="use a user with CREATEDB, or create the test database yourself and pass --reuse-db",
            )


def aliases_on(cluster: ClusterHandle) -> set[str]:
    """Return the aliases whose settings name one of the cluster's addresses."""
    endpoints = cluster.endpoints
    known = {*endpoints.servers.values(), *endpoints.entry, endpoints.primary}
    if isinstance(cluster, OwnCluster):
        ports = [published.port for published in cluster.running.lab.published.values()]
        known |= {(host, port) for host in ("127.0.0.1", "localhost") for port in ports}
    return {
        connection.alias
        for connection in postgres_connections()
        if _first_address(connection.settings_dict) in known
    }


def _first_address(settings: dict[str, Any]) -> tuple[str, int]:
    host, port = (
        str(settings.get(key.upper()) or settings.get("OPTIONS", {}).get(key, "")).partition(",")[0]
        for key in ("host", "port")
    )
    return host, int(port) if port.isdigit() else 5432
