"""Checks the addresses, roles and pg_hba rules in a patroni.yml.

The lab replaces these settings with its own working values. A mistake in the user's values would therefore go
unnoticed in a drill, so it is reported during the import.

Source: Patroni documentation, "YAML Configuration Settings"; its postgresql/config.py and
postgresql/rewind.py.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.base.config.importers.base import shown
from outlast._internal.deployment.formats.addresses import WILDCARDS, host_and_port, machine_of
from outlast._internal.deployment.formats.hba import REPLICATION
from outlast._internal.deployment.formats.patroni import parse_bool
from outlast._internal.deployment.formats.values import words_of
from outlast._internal.deployment.model.patroni import user_name
from outlast._internal.deployment.model.patroni_local import ROLES
from outlast._internal.systems.patroni.importers.documents import (
    local_model,
)
from outlast._internal.systems.patroni.importers.servers import is_template, live_config
from outlast._internal.translate.draft import DraftNode
from outlast._internal.translate.harmless import is_volatile
from outlast._internal.translate.records import HbaRules, LoginOrigin, NeededLogin
from outlast._internal.translate.topology import may_reach
from outlast._internal.translate.walk import Walk

_PORTS: Final = {"postgresql": 5432, "restapi": 8008}
_SHARED: Final = (
    ("scope",),
    ("namespace",),
    ("restapi", "authentication"),
    *(("postgresql", "authentication", role) for role in ROLES),
)
"""The settings that must match on all nodes, so that the nodes can find and log in to each other."""
_INITDB_RULES: Final = ("local all,replication all trust", "host all,replication all 127.0.0.1/32 trust")
_LAB: Final = "in the lab, all nodes can reach each other"


def check_wiring(walk: Walk, node: DraftNode, *, is_complete: bool) -> None:
    """Record the settings of a node that could prevent the nodes from connecting to each other.

    The lab replaces these settings with working values, so it would hide any mistake in them.

    Args:
        is_complete: Whether the file is the node's whole configuration. It is False if a container's environment
            variables may add to it.
    """
    for section in _PORTS:
        _check_address(walk, section, is_complete=is_complete)
    database, api = _advertised(walk, "postgresql"), _advertised(walk, "restapi")
    node.api_port = api[1] if api[0] else None
    if is_complete:
        if database[0] not in WILDCARDS and not may_reach(database[0], [api[0]]):
            yours = "restapi and postgresql advertise different hosts"
            walk.draft.differ(walk.at("restapi", "connect_address"), yours, _LAB)
        for key in (("scope",), ("name",), ("postgresql", "data_dir"), ("postgresql", "authentication")):
            if walk.get_unseen(*key) is None:
                walk.draft.differ(
                    walk.at(), f"{'.'.join(key)} is not set", "the lab supplies it", harmless=True
                )
    if is_volatile(walk.get_unseen("postgresql", "data_dir")):
        at = walk.at("postgresql", "data_dir")
        walk.draft.differ(at, "a reboot may empty this data directory", "the lab keeps its data")
    for path in _SHARED:
        if (value := walk.get_unseen(*path)) is not None:
            text = (
                str(sorted((k, str(v)) for k, v in value.items()))
                if isinstance(value, dict)
                else str(value).strip("/")
            )
            walk.draft.expect_same(walk.at(*path), path, text)
    if _record_rules(walk, node) or is_complete:
        _record_logins(walk, node.name, is_complete=is_complete)


def _advertised(walk: Walk, section: str) -> tuple[str, int | None]:
    stated = walk.get_unseen(section, "connect_address") or walk.get_unseen(section, "listen") or ""
    hosts, port = host_and_port(str(stated), _PORTS[section])
    return hosts.partition(",")[0], port


def _check_address(walk: Walk, section: str, *, is_complete: bool) -> None:
    draft, at = walk.draft, walk.at(section, "listen")
    listen, advertised = walk.get_unseen(section, "listen"), walk.get_unseen(section, "connect_address")
    if listen is None or is_template(listen) or is_template(advertised):
        if is_complete:
            draft.differ(at, f"the file does not state the address of {section}.listen", _LAB)
        return
    (hosts, own_port), (host, port) = host_and_port(str(listen), _PORTS[section]), _advertised(walk, section)
    if own_port != port or not may_reach(host, list(words_of(hosts)) or [""]):
        draft.differ(
            at, f"{section}.listen is {shown(listen)}, but other nodes connect to {shown(advertised)}", _LAB
        )
    elif (is_complete or host not in WILDCARDS) and (host in WILDCARDS or machine_of(host) == "localhost"):
        at = walk.at(section, "connect_address") if advertised else at
        draft.differ(at, f"{section} advertises {shown(host)}, which other hosts cannot connect to", _LAB)


def _record_rules(walk: Walk, node: DraftNode) -> bool:
    """Record the pg_hba rules that Patroni writes for the node. Return whether the file has any."""
    dynamic = [] if live_config(walk.draft) else [("bootstrap", "dcs", "postgresql", "pg_hba")]
    for path in (("postgresql", "pg_hba"), *dynamic, ("bootstrap", "pg_hba")):
        if walk.get_unseen(*path):
            record_rules(walk, path, node.name if path[0] == "postgresql" else None)
            return True
    return False


def record_rules(walk: Walk, path: tuple[str, ...], node: str | None) -> None:
    """Record the list at ``path`` as a server's complete pg_hba rules.

    Patroni appends ``bootstrap.pg_hba`` to initdb's default rules, so those are included in that case.
    """
    at = walk.at(*path)
    lines = [(at, rule) for rule in _INITDB_RULES] if path == ("bootstrap", "pg_hba") else []
    lines += [(walk.at(*path, index), str(line)) for index, line in enumerate(walk.items(*path))]
    walk.draft.hba.append(HbaRules(at, lines, node))


def _record_logins(walk: Walk, node: str, *, is_complete: bool) -> None:
    local = local_model(walk)
    users = {role: user_name(local.login(role)) or None for role in ROLES}
    with_password = [role for role in ROLES if local.login(role)["password"].text]

    def origin(switch: str) -> LoginOrigin:
        if parse_bool(walk.get_unseen("postgresql", switch)):
            return "socket"
        hosts = words_of(host_and_port(str(walk.get_unseen("postgresql", "listen") or "*"))[0])
        return "loopback" if {"*", "localhost", "0.0.0.0", "127.0.0.1", "::"} & set(hosts) else "own address"

    def need(purpose: str, database: str, role: str, local_switch: str = "") -> None:
        # A missing password counts only if another role has one. A file without any password may be redacted, or
        # get its passwords from the environment.
        lacks_password = is_complete and users[role] and with_password and role not in with_password
        login = NeededLogin(purpose, database, users[role], has_password=not lacks_password)
        walk.draft.logins.append(
            replace(login, origin=origin(local_switch), node=node) if local_switch else login
        )

    database = str(walk.get_unseen("postgresql", "database") or "postgres")
    need("replication", REPLICATION, "replication")
    need("Patroni's own connection", database, "superuser", "use_unix_socket")
    need("Patroni's timeline check", REPLICATION, "replication", "use_unix_socket_repl")
    if walk.draft.settings.get(("patroni", "postgresql", "use_pg_rewind"), [False])[0]:
        need("pg_rewind", database, "rewind" if users["rewind"] else "superuser")
