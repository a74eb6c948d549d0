"""Finds the clients' logins: through each pooler, and at the address that the application uses."""

from __future__ import annotations

import secrets
from collections.abc import Collection, Iterator, Mapping
from functools import partial
from typing import Final

from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.formats.pgbouncer import auth_file_entries
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.pgbouncer import pgbouncer_in_lab
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.services import HostService, running
from outlast._internal.lab.interfaces.features import ClientEntry
from outlast._internal.places.as_written.production.entry import listed_secrets, password_files
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.logins.live_files import shell_of
from outlast._internal.places.as_written.running.logins.login import TIMEOUT_S, LoginTrial, ProgramShell
from outlast._internal.results.history.features import FeatureKind

_ANY_ADDRESS: Final = ("*", "0.0.0.0", "::")
_SESSION_COMMIT: Final = "synchronous_commit through every pooler"
_REFUSE_WEAK_COMMIT: Final = """
DO $$
DECLARE weak text;
BEGIN
    SELECT setting INTO weak FROM pg_settings
    WHERE name = 'synchronous_commit' AND source IN ('client', 'session') AND setting NOT IN ('on', 'remote_apply');
    IF FOUND THEN RAISE 'the pooler sets synchronous_commit = %', weak; END IF;
END $$
"""
_SESSION_ADVICE: Final = (
    "Remove that setting from the pooler's file, and reload the pooler. Clients may use it after a failover, even if "
    "they do not now."
)


class PoolerLogins:
    """Lists the logins of the roles and to the databases that the user's files name.

    The application's own files are not in the lab. If a role's password has changed, the clients are assumed to have
    the one in the pooler's file. If that file does not show it, the login is left out.

    Call ``current`` once before the commands, so that it can recognise the passwords that they change.
    """

    def __init__(self, cluster: StackCluster) -> None:
        self._cluster = cluster
        self._first_verifiers: Mapping[str, str] | None = None
        self._first_listed: dict[str, Mapping[str, str]] = {}

    async def current(self, stack: Stack, absent: Collection[str]) -> list[LoginTrial]:
        """Return the logins that should work without the members in ``absent``.

        Raises ClusterError, HostError, psycopg.Error or OSError.
        """
        rotated = await self._rotated_roles()
        entries = {
            name: entry
            for name, entry in self._cluster.client_entries().items()
            if entry.kind is not FeatureKind.READ_PORT  # every run compares these
            and (not absent or entry.can_serve_without(absent, self._cluster.spec))
        }
        logins = []
        for name, entry in entries.items():
            if conninfo_to_dict(entry.route)["user"] not in rotated:
                logins.append(LoginTrial(name, attempt=partial(_entry_error, entry)))
        for pooler in running(stack, "pgbouncer", "pgpool"):
            if shell := await shell_of(self._cluster, pooler):
                await _drop_server_connections(pooler, shell)
                # While a member is down, a pooler that the clients do not use may lead to that member.
                if not absent:
                    logins += self._through(pooler, shell, entries, self._passwords(stack, pooler, rotated))
        return logins

    async def _rotated_roles(self) -> set[str]:
        """Return the roles whose password on the primary is not the one that the first call saw."""
        if (primary := await self._cluster.primary()) is None:
            raise ClusterError("no node accepts writes")
        query = "SELECT rolname::text, rolpassword FROM pg_authid"
        verifiers = dict(await self._cluster.query_node(primary, query, scaled(TIMEOUT_S)))
        first = self._first_verifiers = self._first_verifiers or verifiers
        return {role for role in first.keys() & verifiers.keys() if first[role] != verifiers[role]}

    def _passwords(self, stack: Stack, pooler: HostService, rotated: Collection[str]) -> dict[str, str]:
        """Return the password with which each role logs in to a pooler, if that is known."""
        host, listed = pooler.host.name, _listed(stack, pooler)
        first = self._first_listed.setdefault(f"{host} {pooler.unit.name}", listed)
        passwords = {}
        for role, password in self._cluster.credentials.passwords.items():
            is_unchanged = role in listed and listed[role] == first.get(role)
            if role not in rotated or is_unchanged:
                passwords[role] = password
        plain = listed_secrets(stack).get(host, {})
        return passwords | {role: plain[role] for role in rotated if plain.get(role)}

    def _through(
        self,
        pooler: HostService,
        shell: ProgramShell,
        entries: Mapping[str, ClientEntry],
        passwords: Mapping[str, str],
    ) -> Iterator[LoginTrial]:
        is_pgpool = pooler.program == "pgpool"
        kinds = (FeatureKind.LOGIN,) if is_pgpool else (FeatureKind.LOGIN, FeatureKind.DATABASE)
        checked_databases: set[str] = set()
        for name, entry in entries.items():
            route = conninfo_to_dict(entry.route)
            user, database = str(route["user"]), str(route["dbname"])
            if entry.kind not in kinds or user not in passwords:
                continue
            if is_pgpool and user != self._cluster.spec.user:
                database = (
                    "postgres"  # Pgpool-II keeps no connection to it, so many roles cannot fill the servers
                )
            options = {"user": user, "password": passwords[user], "dbname": database, **_listener(pooler)}
            # Pgpool-II reuses a connection to the server only for a client with the same options.
            options["application_name"] = f"outlast-{secrets.token_hex(4)}"
            origin = "Pgpool-II" if is_pgpool else "PgBouncer"
            yield LoginTrial(name, pooler.host.name, origin, attempt=partial(shell.error_of, options))
            if self._cluster.spec.sync != "off" and database not in checked_databases:
                checked_databases.add(database)
                yield LoginTrial(
                    _SESSION_COMMIT,
                    pooler.host.name,
                    f"database {database}",
                    advice=_SESSION_ADVICE,
                    attempt=partial(_weak_commit_error, pooler, shell, options),
                )


async def _weak_commit_error(pooler: HostService, shell: ProgramShell, options: Mapping[str, str]) -> str:
    """Return the weak value that a pooler gives a session, or why it cannot be read. Return "" if it is safe."""
    resets = []
    if pooler.program == "pgpool":
        # A client gets the effect of these statements only if it happens to reuse a connection.
        resets = PgpoolInstance.as_run(pooler).value("reset_query_list").split(";")
    error = await shell.error_of(options, _REFUSE_WEAK_COMMIT, after=resets)
    if error and await shell.error_of(options):
        return ""  # the login itself fails, which its own trial reports
    return error.removeprefix("ERROR:").strip()


async def _entry_error(entry: ClientEntry) -> str:
    state = await entry.probe()
    return "" if state.level else state.detail


async def _drop_server_connections(pooler: HostService, shell: ProgramShell) -> None:
    """Make PgBouncer log in to the servers again. It lets running transactions finish."""
    if pooler.program == "pgbouncer":
        config = pgbouncer_in_lab(pooler)
        # PgBouncer admits its own Unix user to the console under this name, without a password.
        console = {"user": "pgbouncer", "dbname": "pgbouncer", "port": str(config.listen_port)}
        await shell.error_of(console | {"host": config.value("unix_socket_dir")}, "RECONNECT")


def _listener(pooler: HostService) -> dict[str, str]:
    """Return libpq's options for reaching a pooler from its own host."""
    if pooler.program == "pgpool":
        pgpool = PgpoolInstance.as_run(pooler)
        addresses, port = pgpool.value("listen_addresses").split(","), pgpool.number("port")
    else:
        config = pgbouncer_in_lab(pooler)
        addresses, port = config.listen_addresses or [config.value("unix_socket_dir")], config.listen_port
    address = addresses[0].strip()
    return {"host": pooler.host.address if address in _ANY_ADDRESS else address, "port": str(port)}


def _listed(stack: Stack, pooler: HostService) -> dict[str, str]:
    """Return each user's password or hash in a pooler's password file."""
    for service, path in password_files(stack):
        if (service.host.name, service.unit.name) == (pooler.host.name, pooler.unit.name):
            text = pooler.host.text(path)
            if pooler.program == "pgbouncer":
                return auth_file_entries(text)
            return dict(line.partition(":")[::2] for line in text.splitlines())
    return {}
