"""Finds the databases and the logins that the user's files offer to clients.

Each is tested once, at the workload's port. A database is paired with one role, and a role with one database.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from statistics import mode
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.deployment.formats.hba import PASSWORD_METHODS, REPLICATION, HbaRule
from outlast._internal.deployment.formats.pgbouncer import secret_form
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.admission import parse_hba
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pgbouncer import PooledDatabase, pgbouncer_of
from outlast._internal.places.as_written.production.client_path import is_local
from outlast._internal.places.as_written.production.client_ports import haproxy_ports
from outlast._internal.places.as_written.production.entry import (
    listed_secrets,
    listeners_of,
    pooler_passwords,
    service_roles,
    virtual_addresses,
)
from outlast._internal.places.as_written.production.named_entry import NamedEntry, dissenters
from outlast._internal.places.as_written.production.observed import lacks_database, lacks_role
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.results.history.features import FeatureKind

_ONE_NAME: Final = re.compile(
    r"(?!pg_|(all|replication|same(user|role|group)|template[01]|public|none)$)\w[\w.@-]{,62}"
)
"""Matches a name that a lab can create, and that is no keyword, group, file or pattern."""


class ClientLogins:
    """The databases and roles in the files of all hosts, without those that the cluster's own programs use.

    Attributes:
        passwords: The plain-text passwords in the files, by role.
    """

    def __init__(self, spec: ClusterSpec, stack: Stack) -> None:
        self._spec, self._stack, self._deployment = spec, stack, Deployment.of(stack)
        between_nodes = {user for node in self._deployment.nodes for _, user in node.logins.values()}
        self._reserved = (service_roles(stack) | between_nodes) - {spec.user}
        self._secrets = listed_secrets(stack)
        self._pools = {
            service.host.name: pgbouncer_of(service).databases
            for service in self._deployment.running("pgbouncer")
        }
        self._lines = [line for pool in self._pools.values() for line in pool.values() if line.name != "*"]
        hosts = self._deployment.addresses.hosts
        self._hba = {
            hosts.get(node.host, node.host): [rule for _, rule in parse_hba(node.hba, node.version).rules]
            for node in self._deployment.nodes
        }
        self._rules = [rule for rules in self._hba.values() for rule in rules if self._is_for_clients(rule)]
        self._patroni_users = dict(self._bootstrap_users())
        stated = self._patroni_users | {
            line.options.get("user", ""): line.options.get("password", "")
            for line in self._lines
            if "password" in line.options
        }
        self.passwords = {user: word for user, word in stated.items() if word and not secret_form(word)}
        self.passwords |= pooler_passwords(stack)

    def logins(self) -> list[NamedEntry]:
        """Return an entry for each role, and for each method of authentication that a lab cannot use."""
        listed = [user for secrets in self._secrets.values() for user in secrets]
        admitted = [user for rule in self._rules for user in rule.users]
        users = _names([self._spec.user, *listed, *self._patroni_users, *admitted])
        entries = [self._login(user) for user in users if user not in self._reserved]
        for method in dict.fromkeys(rule.method for rule in self._rules if not _names(rule.users)):
            if method not in PASSWORD_METHODS:
                entries.append(
                    NamedEntry(FeatureKind.LOGIN, f"by {method}", obstacle=_method_obstacle(method))
                )
        return entries

    def databases(self) -> list[NamedEntry]:
        """Return an entry for each name of a database that clients may use."""
        admitted = [name for rule in self._rules for name in rule.databases]
        names = [*map(self._alias_of, (self._spec.database, *admitted)), *(line.name for line in self._lines)]
        return [self._database(name) for name in _names(names) if name != "pgbouncer"]

    def needed_by(self, entries: Sequence[NamedEntry]) -> tuple[list[str], list[str]]:
        """Return the roles and the databases that the servers need for these entries, other than the workload's."""
        roles = [entry.options.get("user", "") for entry in entries]
        databases = []
        for name in (entry.options.get("dbname", "") for entry in entries):
            line = self._usual_line(name)
            databases.append(line.dbname if line else name)
            if line and line.options.get("user") in self.passwords:
                roles.append(line.options["user"])
        return (
            [role for role in _names(roles) if role not in (self._spec.user, *self._reserved)],
            [name for name in _names(databases) if name not in (self._spec.database, "postgres")],
        )

    def _is_for_clients(self, rule: HbaRule) -> bool:
        if (
            rule.method == "reject"
            or rule.databases == [REPLICATION]
            or self._reserved.issuperset(rule.users)
        ):
            return False
        return not rule.is_local or (bool(self._pools) and rule.method in PASSWORD_METHODS)

    def _bootstrap_users(self) -> Iterator[tuple[str, str]]:
        for member in self._deployment.patroni.members.values():
            users = member.settings.below("bootstrap.users")
            for key, setting in users.entries.items():
                if key.endswith(".password"):
                    yield key.removesuffix(".password"), setting.text

    def _login(self, user: str) -> NamedEntry:
        suspects = dissenters({host: secrets.get(user) for host, secrets in self._secrets.items()})
        entry = NamedEntry(FeatureKind.LOGIN, user, suspects=suspects)
        if user == self._spec.user:
            return entry
        rules = [rule for rule in self._rules if user in rule.users]
        databases = _names(name for rule in rules for name in rule.databases)
        return self._logging_in(entry, user, self._alias_for_login(databases), rules)

    def _alias_for_login(self, named_databases: Sequence[str]) -> str:
        """Choose the database on which a role is tested, given those that pg_hba names for it.

        Where PgBouncer forces a user, the servers never see the role. Such a database is chosen only if the role has
        no other.
        """
        aliases = [self._alias_of(name) for name in named_databases or [self._spec.database]]
        for line in self._lines:
            if not named_databases or line.dbname in named_databases:
                aliases.append(line.name)
        if not named_databases and all("*" in pool for pool in self._pools.values()):
            aliases.append("postgres")
        for alias in aliases:
            usual = self._usual_line(alias)
            if usual is None or "user" not in usual.options:
                return alias
        return aliases[0]

    def _database(self, name: str) -> NamedEntry:
        lines = {host: pool.get(name) for host, pool in self._pools.items()}
        suspects = dissenters({host: line and _target(line) for host, line in lines.items()})
        entry = NamedEntry(FeatureKind.DATABASE, name, suspects=suspects)
        line = self._usual_line(name)
        database = line.dbname if line else name
        rules = [
            rule for rule in self._rules if database in rule.databases and database != self._spec.database
        ]
        users = [user for rule in rules for user in _names(rule.users) if user not in self._reserved]
        return self._logging_in(entry, [*users, self._spec.user][0], name, rules)

    def _logging_in(self, entry: NamedEntry, user: str, name: str, rules: Sequence[HbaRule]) -> NamedEntry:
        """Complete an entry that logs in to the database ``name``. ``rules`` are the pg_hba rules that name it."""
        line = self._usual_line(name)
        database = line.dbname if line else name
        covering = {
            host: tuple(str(rule) for rule in own if rule.covers_login(database, user))
            for host, own in self._hba.items()
        }
        entry = replace(
            entry, options={"user": user, "dbname": name}, suspects=entry.suspects or dissenters(covering)
        )
        if user != self._spec.user and lacks_role(self._stack, user):
            return replace(entry, obstacle=f"your servers have no role {user}")
        if database != self._spec.database and lacks_database(self._stack, database):
            return replace(entry, obstacle=f"your servers have no database {database}")
        entry = replace(entry, lab_limit=self._password_limit(line) or self._group_limit(user))
        is_listed = any(user in secrets for secrets in self._secrets.values())
        usable = [rule for rule in rules if rule.method in PASSWORD_METHODS]
        if rules and not usable:
            return replace(entry, obstacle=_method_obstacle(rules[0].method))
        if is_listed and user not in (*self.passwords, self._spec.user):
            return replace(entry, obstacle=f"the files have no plain-text password for {user}")
        has_pool = line or all("*" in pool for pool in self._pools.values())
        if self._secrets and has_pool and (is_listed or user == self._spec.user):
            return self._through(entry, line)
        stack = self._stack
        client = stack.client.ip if stack.client else stack.hosts[0].addresses[0].network[-2]
        admits_client = not rules or any(rule.covers_address(str(client)) is not False for rule in usable)
        admits_proxy = not rules or any(
            rule.is_local or rule.covers_address(proxy.service.host.address) is not False
            for proxy in listeners_of(stack)
            for rule in usable
        )
        if admits_client and (self._secrets or not admits_proxy):
            return replace(entry, options={"user": user, "dbname": database, **self._servers()})
        if not admits_proxy:
            return replace(
                entry, obstacle=f"pg_hba admits it only from {usable[0].address}, where the lab has no client"
            )
        return self._through(entry, line)

    def _password_limit(self, line: PooledDatabase | None) -> str:
        """Return why PgBouncer cannot log in to a lab's server as the role that ``line`` names, or ""."""
        if line is None or line.options.get("user") in (None, self._spec.user, *self.passwords):
            return ""
        ports = {node.port for node in self._deployment.nodes}
        ports.update(offer.port for offer in haproxy_ports(self._stack))
        if line.port not in ports:
            return ""  # no password would help
        return f"the files have no plain-text password for {line.options['user']}"

    def _group_limit(self, user: str) -> str:
        """Return a reason if pg_hba can admit a role only through a group, or ""."""
        admitted = {name for rule in self._rules for name in rule.users}
        has_groups = any(name.startswith("+") for name in admitted)
        if has_groups and user != self._spec.user and admitted.isdisjoint((user, "all")):
            return f"the files do not show which groups {user} belongs to"
        return ""

    def _servers(self) -> dict[str, str]:
        """Return the options with which a client finds the primary without a proxy."""
        nodes, hosts = self._spec.nodes, facts_of(self._spec)["hosts"]
        return {
            "host": ",".join(node.name for node in nodes),
            "hostaddr": ",".join(node.address for node in nodes),
            "port": ",".join(str(hosts[node.name]["port"]) for node in nodes),
            "target_session_attrs": "read-write",
        }

    def _through(self, entry: NamedEntry, line: PooledDatabase | None) -> NamedEntry:
        """Add what follows from the server to which PgBouncer's ``line`` leads."""
        if line is None:
            return entry
        stack = self._stack
        remote = {stack.address_of(name) for name in line.host.split(",") if not is_local(name)}
        if not remote <= self._deployment.addresses.hosts.keys() | virtual_addresses(stack):
            return replace(entry, obstacle=f"it leads to {line.host}, which is not in the lab")
        nodes = [node.name for node in self._spec.nodes if node.address in remote]
        is_server = any(facts_of(self._spec)["hosts"][node]["port"] == line.port for node in nodes)
        if is_server and self._is_pinned(line, nodes):
            return replace(entry, writes=False, hosts=nodes)
        if is_server and len(self._pools) == 1:
            entry = replace(entry, suspects=entry.suspects or list(self._pools))
        for offer in haproxy_ports(stack):
            if offer.port == line.port and not is_server:
                return replace(
                    offer.purpose,
                    kind=entry.kind,
                    subject=entry.subject,
                    options=entry.options,
                    suspects=entry.suspects,
                    is_open=False,
                    lab_limit=entry.lab_limit,
                )
        return replace(entry, writes=not line.is_named_for_reads)

    def _is_pinned(self, line: PooledDatabase, nodes: Sequence[str]) -> bool:
        """Return whether an alias names its nodes on purpose, and not because one of them is the primary today."""
        if len({other.host for other in self._lines if other.name == line.name}) == len(self._pools) > 1:
            return False  # each pooler names its own node
        stem = line.name.rstrip("0123456789")
        is_numbered = stem != line.name and any(
            other.name.rstrip("0123456789") == stem and other.host != line.host for other in self._lines
        )
        return nodes[0] in line.name or is_numbered or nodes != [self._spec.primary().name]

    def _usual_line(self, alias: str) -> PooledDatabase | None:
        """Return the definition that most poolers have for an alias."""
        lines = [line for line in self._lines if line.name == alias]
        return next((line for line in lines if _target(line) == mode(map(_target, lines))), None)

    def _alias_of(self, database: str) -> str:
        """Return the name under which clients write to a database."""
        aliases = [line.name for line in self._lines if line.dbname == database]
        if database in aliases or any("*" in pool for pool in self._pools.values()):
            return database
        return [*aliases, database][0]


def _target(line: PooledDatabase) -> tuple[object, ...]:
    return (
        is_local(line.host) or line.host,
        line.port,
        line.dbname,
        line.options.get("user"),
        line.options.get("password"),
    )


def _names(words: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(filter(_ONE_NAME.fullmatch, words)))


def _method_obstacle(method: str) -> str:
    return f"pg_hba asks for {method} authentication, which the lab's clients lack"
