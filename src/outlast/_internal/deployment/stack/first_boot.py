"""Generates the scripts that set up a cluster without Patroni when the lab's hosts first boot.

They do what an administrator does by hand: create the primary, clone the standbys, and register the nodes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import PurePosixPath
from shlex import join, quote
from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import NO_FIRST_BOOT
from outlast._internal.base.sql_quoting import identifier, literal
from outlast._internal.deployment.formats.hba import REPLICATION, embedded_rules
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.values import connection_options
from outlast._internal.deployment.hosts import FIRST_BOOT, Stack, StackHost
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.model.repmgr import RepmgrNode
from outlast._internal.deployment.services import (
    SERVER_OWNERS,
    configured_services,
    running,
    services_of,
    with_units,
)
from outlast._internal.deployment.stack.facts import (
    host_facts,
    included_directories,
    postgres_home,
    statements,
)
from outlast._internal.deployment.stack.passwords import RANDOM_PASSWORD, password_of, pgpool_logins

_HEAD: Final = """\
#!/bin/bash
set -e
data={data}
given=$(mktemp -d)
mkdir -p "$data"
chmod 700 "$data"
find "$data" -mindepth 1 -maxdepth 1 -exec mv -t "$given" {{}} +"""
_RESTORE: Final = """\
if [ -f "$given/postgresql.auto.conf" ]; then
  echo >> "$given/postgresql.auto.conf"
  sed -n '/^primary_/p' "$data/postgresql.auto.conf" >> "$given/postgresql.auto.conf"
fi
cp -R "$given/." "$data/"
"""
"""Shell code that copies the user's files back into the data directory.

It keeps the ``primary_*`` settings that cloning has added to postgresql.auto.conf.
"""
_KEEP_CONFIGURATION: Final = """\
find "$given" -mindepth 1 -maxdepth 1 -name 'pg_*' -xtype d -exec rm -rf {} +
(cd "$given" && rm -rf base global log pg_wal PG_VERSION postmaster.* backup_* ./*.signal current_logfiles)
sed -i '/^primary_/d' "$given/postgresql.auto.conf"
"""
"""Shell code that deletes a server's old data, but not the user's files beside it. It follows no link."""
_EMPTY_TABLESPACES: Final = """\
for link in "$given"/pg_tblspc/*; do
  [ ! -d "$link" ] || find "$link/" -mindepth 1 -delete
done"""
"""A step of PostgreSQL's manual, "Recovering Using a Continuous Archive Backup". repmgr's manual has no such step."""
_WITHOUT_REPMGR: Final = RepmgrNode(FileSettings(FileSetting("repmgr", "")))


def supply_first_boots(stack: Stack) -> None:
    """Generate a first-boot script for each PostgreSQL host that lacks one, unless its manager creates servers."""
    complete = with_units(stack)
    names = {service.host.name for service in running(complete, "postgres")}
    servers = {host.name: _NewServer(host) for host in complete.hosts if host.name in names}
    lacking = [host for host in stack.hosts if host.name in names and FIRST_BOOT not in host.files]
    if not lacking or running(complete, *SERVER_OWNERS):
        return
    primary = next(iter(servers.values()))
    passwords = {
        user: password_of(complete, user)
        for user in ("postgres", *(server.replicator for server in servers.values()))
    }
    passwords |= pgpool_logins(complete)
    if primary.repmgrd:
        user = primary.login["user"]
        passwords[user] = primary.login.get("password") or password_of(complete, user)
    has_pgpass = any(host.matching("*pgpass") for host in stack.hosts)
    for host in lacking:
        server = servers[host.name]
        host.supply(FIRST_BOOT, "\n".join([*server.script(complete, primary, passwords), ""]))
        stack.differ(
            stack.origin,
            NO_FIRST_BOOT,
            "the lab supplies one that sets up replication, with superuser roles",
            decisive=False,
        )
        if server.is_witness and not server.repmgr.has_witness_mark:
            stack.differ(
                host.name, "its name suggests a witness", "the lab registers it as one", decisive=False
            )
        if server is not primary and not server.follows(stack, primary):
            stack.differ(
                host.name, "it replicates from another host", f"in the lab it follows {primary.host.name}"
            )
    if has_pgpass:
        return
    text = "".join(pgpass_line(*login) for login in passwords.items())
    for host in stack.hosts:
        host.supply(f"{postgres_home(host)}/.pgpass", text)
        stated = servers[host.name].login.get("passfile", "") if host.name in servers else ""
        if stated.startswith("/"):
            host.supply(stated, text)
        stack.differ(
            stack.origin,
            "there is no .pgpass",
            "the lab supplies one for the manager's roles",
            decisive=False,
        )


def rebuild_script(stack: Stack, node: str, primary: str) -> str:
    """Return the script that makes a stopped server a standby again, from a new copy of the primary's data."""
    servers = _servers(stack)
    # Only the lab's hosts know a generated password. An empty one makes libpq read their .pgpass.
    return "\n".join(servers[node].rebuild(stack, servers[primary])).replace(RANDOM_PASSWORD, "")


def base_backup_options(stack: Stack, node: str, primary: str) -> list[str]:
    """Return the options with which pg_basebackup makes a node a standby of a primary, without its directory."""
    servers = _servers(stack)
    return servers[node].base_backup_options(stack, servers[primary])


def _servers(stack: Stack) -> dict[str, _NewServer]:
    return {service.host.name: _NewServer(service.host) for service in running(stack, "postgres")}


class _NewServer:
    """A host whose PostgreSQL has no data yet, and needs a first-boot script.

    Attributes:
        settings: The server's settings, including those from ALTER SYSTEM.
        upstream: The connection options in the server's ``primary_conninfo``.
    """

    def __init__(self, host: StackHost) -> None:
        services, facts = {service.program: service for service in services_of(host)}, host_facts(host)
        self.host, self.data, self.port = host, facts["data"].rstrip("/"), facts["port"]
        self.postgres = services["postgres"]
        # Include a repmgrd that is stopped or would not start, because its node must be registered anyway.
        self.repmgrd = next(
            (
                service
                for service in configured_services(host)
                if service.program == "repmgrd" and service.config
            ),
            None,
        )
        altered = replace(self.postgres, config=f"{self.data}/postgresql.auto.conf")
        self.settings = self.postgres.settings() | altered.settings()
        self.upstream = connection_options(self.settings.get("primary_conninfo", ""))
        self.repmgr = RepmgrNode.as_run(self.repmgrd) if self.repmgrd else _WITHOUT_REPMGR
        self.login = self.repmgr.login

    @property
    def is_witness(self) -> bool:
        """Whether this is a repmgr witness."""
        return self.repmgr.is_witness

    @property
    def replicator(self) -> str:
        """The role that this server uses for replication."""
        if self.repmgrd:
            return self.repmgr.value("replication_user") or self.login["user"]
        rules = (rule for rule in embedded_rules(statements(self.host)) if REPLICATION in rule.databases)
        admitted = (user for rule in rules for user in rule.users if user.isidentifier() and user != "all")
        return self.upstream.get("user") or next(admitted, "repl")

    def follows(self, stack: Stack, primary: _NewServer) -> bool:
        """Return whether this server's ``primary_conninfo`` points at `primary`, or names no host."""
        address = stack.address_of(self.upstream.get("host", primary.host.name))
        return any(address == str(interface.ip) for interface in primary.host.addresses)

    def script(self, stack: Stack, primary: _NewServer, passwords: Mapping[str, str]) -> Iterator[str]:
        """Yield the lines of this host's first-boot script."""
        if not self.data:
            raise ConfigError(
                f"no file says where the data directory of {self.host.name} is",
                file=stack.origin,
                hint=f"add its postgresql.conf, or {self.host.name}{FIRST_BOOT}",
            )
        repmgr, source = self._repmgr_command, primary._repmgr_address
        yield _HEAD.format(data=quote(self.data))
        if self is primary or self.is_witness:
            yield from self._create(passwords)
        else:
            yield from self._clone(stack, primary)
        yield from self._configure()
        yield f"sudo systemctl start {quote(self.postgres.unit.name)}"
        if not repmgr:
            return
        if self is primary:
            yield f"{repmgr} primary register"
        elif self.is_witness:
            yield f"{repmgr} {source} witness register"
        else:
            # repmgr refuses a standby that does not stream yet, as while it asks the archive for WAL.
            yield f"{repmgr} standby register || {{ sleep 5; {repmgr} standby register; }}"

    def rebuild(self, stack: Stack, primary: _NewServer) -> Iterator[str]:
        """Yield the lines of a script that replaces this host's data, but keeps its configuration."""
        units = {service.program: quote(service.unit.name) for service in services_of(self.host)}
        yield f"sudo systemctl stop {units.get('repmgrd', '')} {units['postgres']}"
        yield _HEAD.format(data=quote(self.data))
        if not self.repmgrd:
            yield _EMPTY_TABLESPACES
        yield _KEEP_CONFIGURATION
        if not self.repmgrd and (slot := self.settings.get("primary_slot_name")):
            login = f"PGPASSWORD={quote(password_of(stack, self.replicator))}"
            drop = ["pg_receivewal", "--drop-slot", "-S", slot, "-d", self._source(stack, primary)]
            yield f"{login} {join(drop)} || true"  # a former primary has no slot yet
        yield from self._clone(stack, primary)
        yield from self._configure()
        yield f"sudo systemctl start {units['postgres']}"
        if self.repmgrd:
            yield f"{self._repmgr_command} standby register --force --wait-start=30 --wait-sync=30"
        yield f"sudo systemctl start {' '.join(units.values())}"

    @property
    def _repmgr_command(self) -> str:
        return join(["repmgr", "-f", self.repmgrd.config]) if self.repmgrd else ""

    @property
    def _repmgr_address(self) -> str:
        login = self.login
        return join(["-h", login["host"], "-p", login["port"], "-U", login["user"], "-d", login["dbname"]])

    def _clone(self, stack: Stack, primary: _NewServer) -> Iterator[str]:
        if not self.repmgrd:
            yield self._base_backup(stack, primary)
            return
        if "password" in primary.login:
            yield f"export PGPASSWORD={quote(primary.login['password'])}"
        yield f"{self._repmgr_command} {primary._repmgr_address} --fast-checkpoint standby clone"

    def _create(self, passwords: Mapping[str, str]) -> Iterator[str]:
        """Yield the commands that create the data directory and the roles.

        The SQL runs in single-user mode, which needs no rule in pg_hba.conf.
        """
        commands = [
            f"{'ALTER' if user == 'postgres' else 'CREATE'} USER {identifier(user)} "
            f"SUPERUSER REPLICATION PASSWORD {literal(password)}"
            for user, password in passwords.items()
        ]
        if hashing := self.settings.get("password_encryption"):
            commands.insert(0, f"SET password_encryption = {literal(hashing)}")
        if self.login["dbname"] != "postgres":
            commands.append(f"CREATE DATABASE {identifier(self.login['dbname'])}")
        yield 'initdb -N --auth-local=peer --auth-host=scram-sha-256 -D "$data" >/dev/null'
        single = 'postgres --single -D "$data" -c exit_on_error=on'
        single += " -c log_min_error_statement=panic -c log_checkpoints=off"
        yield f"printf '%s\\n' {join(commands)} | {single} postgres >/dev/null"

    def _source(self, stack: Stack, primary: _NewServer) -> str:
        name = self.upstream.get("application_name") or _backend_name(stack, self.host)
        stated = self.upstream.get("host") if self.follows(stack, primary) else ""
        source = f"host={stated or primary.host.name} port={primary.port}"
        return f"{source} user={self.replicator} application_name={name}"

    def base_backup_options(self, stack: Stack, primary: _NewServer) -> list[str]:
        slot = ["-C", "-S", slot_name] if (slot_name := self.settings.get("primary_slot_name")) else []
        return ["-R", "-c", "fast", *slot, "-d", self._source(stack, primary)]

    def _base_backup(self, stack: Stack, primary: _NewServer) -> str:
        password = quote(password_of(stack, self.replicator))
        command = ["pg_basebackup", "-N", *self.base_backup_options(stack, primary), "-D", self.data]
        return f"PGPASSWORD={password} {join(command)}"

    def _configure(self) -> Iterator[str]:
        config = PurePosixPath(self.postgres.config)
        # If the configuration is outside the data directory, remove the copies inside it, as Debian's
        # pg_createcluster does.
        if config.parent != PurePosixPath(self.data):
            yield 'rm -f "$data/postgresql.conf" "$data/pg_hba.conf"'
        yield _RESTORE
        for directory in included_directories(self.host):
            yield join(["mkdir", "-p", directory])


def _backend_name(stack: Stack, host: StackHost) -> str:
    """Return the application name under which Pgpool-II expects a standby."""
    for pgpool in map(PgpoolInstance.as_run, running(stack, "pgpool")):
        for backend in pgpool.backends:
            if stack.address_of(backend.host) == host.address:
                return backend["backend_application_name"].text or host.name
    return host.name


def pgpass_line(user: str, password: str) -> str:
    escaped = re.sub(r"[\\:]", r"\\\g<0>", password)
    return f"*:*:*:{user}:{escaped}\n"
