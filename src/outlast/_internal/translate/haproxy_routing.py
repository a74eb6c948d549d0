"""Compares the write routing of the user's HAProxy with that of the lab's HAProxy, which checks every node.

Source: HAProxy configuration manual, "Proxies" and "server and default-server options".
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.config.importers.base import shown
from outlast._internal.base.wording import joined
from outlast._internal.deployment.formats.addresses import (
    WILDCARDS,
    host_and_port,
    in_other_domains,
    is_address,
    machine_of,
)
from outlast._internal.deployment.formats.haproxy.sections import PATRONI_PORT, Line, Section, Server
from outlast._internal.deployment.model.haproxy import bound_ports
from outlast._internal.translate.draft import Draft, DraftNode
from outlast._internal.translate.topology import may_reach, nodes_on

_HARMLESS_LINE: Final = re.compile(
    r"(log(-\S+)?|user|group|uid|gid|chroot|daemon|pidfile|stats|nbthread|cpu-map|ulimit-n|master-worker|node"
    r"|description|quiet|debug|ca-base|crt-base|ssl-default-\S+|tune\.ssl\S+|errorfile|balance"
    r"|timeout http-\S+|(no )?option (tcplog|httplog|dontlog\S+|log\S+|forwardfor|http-server-close|http-keep-alive))"
    r"( .*)?|maxconn \d{3,}"
)
_HARMLESS_OPTION: Final = re.compile(r"weight [1-9]\d*|id \d+|enabled |verify none")
_SAME_CHECK: Final = re.compile(
    r"http-check (expect status 200|connect( port \d+)?|send( meth (GET|HEAD|OPTIONS))? uri \S+( ver \S+)?( hdr .*)?)"
)
_SAME_REQUEST: Final = re.compile(r"(GET|HEAD|OPTIONS)? ?(/.*)?")
_LAB: Final = "the lab's HAProxy lists and checks every node at its real address"


def is_harmless_line(line: Line) -> bool:
    """Return whether a line of haproxy.cfg can be ignored because it does not affect a failover.

    Examples are logging, process settings, HTTP options, and a ``maxconn`` of 100 or more.
    """
    return _HARMLESS_LINE.fullmatch(" ".join(line.words)) is not None


def is_harmless_option(option: str, value: str) -> bool:
    """Return whether a server option is known not to affect the server's state and connections."""
    return _HARMLESS_OPTION.fullmatch(f"{option} {value}") is not None


def is_labs_check(line: Line) -> bool:
    """Return whether an ``http-check`` line does what the lab's health check does."""
    return _SAME_CHECK.fullmatch(" ".join(line.words)) is not None


def compare_servers(
    draft: Draft, backend: Section, listed: Sequence[tuple[Server, DraftNode]], known: Mapping[str, set[str]]
) -> None:
    """Record each node that the user's write backend omits, lists at a wrong address, or does not check.

    Args:
        draft: The cluster that is being imported. The differences are recorded in it.
        backend: The backend for writes.
        listed: Each server of ``backend``, with the database node that it was matched to.
        known: The names and addresses of each node that another file describes, by node name.
    """
    reached = [node for _, node in listed]
    missing = [node.name for node in draft.nodes if node.hosts and node not in reached and _may_lead(node)]
    if missing and not draft.is_one_host:
        draft.differ(backend.at, f"HAProxy does not list {joined(missing)} for writes", _LAB)
    is_checked = any("check" in server.options for server, _ in listed)
    for server, node in listed:
        name, port = shown(server.name), server.port
        draft.expect_unique(server.at, f"the server name {name} in {server.at.file}")
        if not _is_host_of(server.database_host, node, known.get(node.name)):
            draft.differ(
                server.at,
                f"HAProxy connects to {shown(server.host)}, which is not {node.name}'s address",
                _LAB,
            )
        elif node.endpoint and port != node.endpoint[1] and not server.is_pooler:
            draft.differ(server.at, f"HAProxy does not use {node.name}'s port, {node.endpoint[1]}", _LAB)
        if is_checked and "check" not in server.options:
            draft.differ(server.at, f"HAProxy does not check {name}", _LAB)
        elif is_checked and backend.asks_patroni:
            usual = PATRONI_PORT if PATRONI_PORT in map(backend.check_port, backend.servers) else None
            if (wanted := node.api_port or usual) and backend.check_port(server) != wanted:
                draft.differ(server.at, f"HAProxy does not check {name} on Patroni's port, {wanted}", _LAB)
            if server.option("addr") not in ("", server.database_host):
                draft.differ(server.at, f"HAProxy checks another address than that of {name}", _LAB)


def _may_lead(node: DraftNode) -> bool:
    return not (node.role == "read-only" or node.priority == 0 or node.tags.get("nofailover") is True)


def _is_host_of(host: str, node: DraftNode, known: set[str] | None) -> bool:
    if node.endpoint and machine_of(host) == machine_of(node.endpoint[0]):
        return not in_other_domains(host, node.endpoint[0])
    if not known or machine_of(host) in (machine_of(own.partition(":")[0]) for own in known):
        return True
    own = node.endpoint[0] if node.endpoint else next(filter(is_address, sorted(known)), node.name)
    return may_reach(host, [own])


def compare_entry(draft: Draft, backend: Section, frontends: Sequence[Section]) -> None:
    """Record how the user's write backend differs from the lab's in how clients reach it.

    For example, the user's HAProxy may accept only local connections.
    """
    lab = "the lab's HAProxy accepts all clients, on a host of its own"
    binds = [line for frontend in frontends for line in frontend.lines if line.words[0] == "bind"]
    if not binds:
        draft.differ(backend.at, "no bind line leads to HAProxy's backend for writes", lab)
    hosts = [host_and_port("".join(line.words[1:2]))[0] for line in binds]
    draft.proxy_hosts += hosts
    for line, host in zip(binds, hosts, strict=True):
        if set(line.words[2:]) - {"v4v6"}:
            draft.differ(line.at, "this bind line has options", lab)
        elif all(other not in WILDCARDS and machine_of(other) == "localhost" for other in hosts):
            draft.differ(line.at, "HAProxy accepts only local connections", lab)
        elif host not in WILDCARDS and (nodes := nodes_on(draft, host)):
            draft.differ(line.at, f"HAProxy runs on the same host as {nodes[0].name}", lab)
    if (
        (check := backend.check)
        and check.words[1] == "httpchk"
        and not _SAME_REQUEST.fullmatch(" ".join(check.words[2:]))
    ):
        draft.differ(
            check.at, "the health check has an unusual method or path", "the lab's check sends OPTIONS"
        )
    if backend.asks_patroni and draft.system != "patroni" and check:
        draft.differ(
            check.at,
            "an HTTP service reports each node's role",
            "the lab uses its own role check",
            replaces="routing",
        )


def compare_ports(draft: Draft, frontends: Sequence[Section], sections: Sequence[Section]) -> None:
    """Record each other HAProxy section that binds the same address and port as a frontend for writes.

    The kernel would spread the clients among all such sections.
    """
    for_writes = [bound for frontend in frontends for bound in bound_ports(frontend)]
    for bound in (
        bound for section in sections if section not in frontends for bound in bound_ports(section)
    ):
        own = [other.host for other in for_writes if other.port == bound.port]
        if own and (bound.host in WILDCARDS or may_reach(bound.host, own)):
            yours = "this section binds the port for writes too"
            draft.differ(bound.line.at, yours, "the lab has a separate port for writes")
