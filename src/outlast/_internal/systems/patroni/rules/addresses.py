"""Rules for whether a node can be reached, by the other nodes and by its own Patroni."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import ip_address, ip_network

from outlast._internal.deployment.formats.addresses import is_address
from outlast._internal.deployment.formats.settings import Edit, FileSetting
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.admission import refusal
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.patroni import PatroniNode, user_name
from outlast._internal.deployment.model.patroni_addresses import AddressFlaw, PatroniAddress
from outlast._internal.review.comparing import repeated
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import (
    LISTEN_ADDRESS,
)


def _flawed(deployment: Deployment, *flaws: AddressFlaw) -> Iterator[PatroniAddress]:
    for node in deployment.patroni.nodes:
        yield from (address for address in (node.address, node.api_address) if address.flaw in flaws)


def _set(setting: FileSetting, value: str) -> Edit | None:
    return None if setting.kind == "environment" else setting.set_to(value)


def _connect_example(bad: str) -> RuleExample:
    return RuleExample(
        cluster="patroni",
        files="db3.yml",
        bad=f"  connect_address: {bad}",
        good="  connect_address: 10.0.0.3:5432",
    )


@ReviewRule(
    name="patroni-connect-address",
    title="A node advertises a local address",
    severity="error",
    summary="{key} is {value}, so the node advertises a local address",
    consequence="Nodes on other hosts connect to themselves instead of this node.",
    correction="Set it to an address that the other nodes can reach.",
    source="Patroni's postgresql/config.py, resolve_connection_addresses; api.py, reload_config",
    example=_connect_example("127.0.0.1:5432"),
)
def check_local_address(deployment: Deployment) -> Iterator[Problem]:
    """Report a node that advertises a local address, which works only if all nodes share one host."""
    for address in _flawed(deployment, AddressFlaw.LOCAL):
        fix = _set(address.connect, f"{address.own_host}:{address.listen_port}") if address.own_host else None
        has_other_hosts = address.has_peers and bool(address.own_host or address.peer_hosts)
        yield Problem(address.connect, fix=fix, is_certain=bool(address.connect) and has_other_hosts)


@ReviewRule(
    name="patroni-shared-address",
    title="Two nodes advertise the same address",
    severity="error",
    summary="{key} is {value}, as in {other}",
    consequence="Connections that are meant for one node reach the other.",
    correction="Use each node's own address.",
    source="Patroni's ha.py, touch_member, which stores the addresses that the other nodes use",
    example=_connect_example("10.0.0.2:5432"),
)
def check_shared_address(deployment: Deployment) -> Iterator[Problem]:
    """Report nodes that advertise the same address.

    Two files with the same node name are left to the ``duplicate-identity`` rule.
    """
    for address in _flawed(deployment, AddressFlaw.SHARED):
        fix = _set(address.connect, f"{address.own_host}:{address.written_port}")
        yield Problem(address.connect, {"other": address.twin.file if address.twin else ""}, fix)
    named = {node.label: node for node in deployment.patroni.nodes}
    # Containers that share a file count once, because an entrypoint may rewrite its address for each of them.
    by_line = {(node.address.connect.file, node.address.connect.line): node for node in named.values()}
    yield from repeated(
        replace(node.address.connect, value=f"{node.host}:{node.port}")
        for node in by_line.values()
        if node.host not in ("", "localhost")
    )


@ReviewRule(
    name="patroni-address-mismatch",
    title="A node advertises another address than it listens on",
    severity="error",
    summary="{key} is {value}, but listen is {listen}",
    consequence="The other nodes connect to an address on which this node does not listen.",
    correction="Make the two agree.",
    source="Patroni's postgresql/config.py, get_server_parameters and resolve_connection_addresses",
    example=_connect_example("10.0.0.3:5433"),
)
def check_advertised_address(deployment: Deployment) -> Iterator[Problem]:
    """Report an advertised host or port that differs from the one on which the node listens.

    NAT or port forwarding can make such a difference legitimate. The finding is therefore certain only if the node is
    bound to the advertised host, and just the port differs.
    """
    for address in _flawed(deployment, AddressFlaw.OTHER_HOST):
        yield Problem(address.connect, {"listen": address.listen.text}, is_certain=False)
    for address in _flawed(deployment, AddressFlaw.OTHER_PORT):
        fix = _set(address.connect, f"{address.written_host}:{address.listen_port}")
        is_direct = address.bound_host == address.advertised_host
        yield Problem(address.connect, {"listen": address.listen.text}, fix, is_direct)


@LISTEN_ADDRESS
def check_listen_address(deployment: Deployment) -> Iterator[Problem]:
    """Report a node that does not listen on the host that it advertises.

    The finding is uncertain if the ports differ too, because a proxy may serve the advertised address.
    """
    for address in _flawed(deployment, AddressFlaw.NOT_LISTENING):
        hosts = address.written_host
        if (
            address.section == "postgresql"
            and address.bound_host == "localhost"
            and deployment.configured("pgbouncer")
        ):
            # PgBouncer may connect through the loopback address, so keep that address.
            hosts += f",{address.listen_hosts}"
        fix = _set(address.listen, f"{hosts}:{address.listen_port}")
        is_direct = address.listen_port == address.written_port
        yield Problem(address.listen, {"host": address.written_host}, fix, is_direct)


def _refused_own_login(
    deployment: Deployment, node: PatroniNode, login: tuple[str, str], socket_switch: str
) -> Iterator[Problem]:
    """Yield a problem if pg_hba refuses a connection from Patroni to its local PostgreSQL server.

    Patroni uses the Unix socket if the setting named by ``socket_switch`` is on. Otherwise it prefers localhost. If
    PostgreSQL does not listen on localhost, Patroni uses the first listen address.
    """
    listen = node.address.listen.text
    if not re.fullmatch(r"[\d.*,: ]+", listen):
        return  # a host name could resolve to any address
    hosts = [deployment.addresses.machine(host) for host in listen.split(",")]
    origin = "localhost" if {"", "localhost"} & set(hosts) else hosts[0]
    if node.postgresql[socket_switch].value:
        origin = ""
    if not is_address(origin) and any(line.path[:2] == ("bootstrap", "pg_hba") for line in node.hba):
        return  # initdb's own rules come first, and admit local connections
    peers = [peer.host for peer in deployment.patroni.nodes]
    if refused := refusal(node, login, origin, deployment.addresses, peers):
        at, fix = refused
        yield Problem(at, {"host": origin or "the Unix socket"}, fix)


def _own_rule_example(bad: str, good: str) -> RuleExample:
    room = ("db*.yml", "  pg_hba:\n", "  pg_hba:\n    # example\n")
    listen = ("db*.yml", "  listen: 10.0.0.", "  listen: 127.0.0.1,10.0.0.")
    return RuleExample(
        cluster="patroni", files="db*.yml", bad=bad, good=good, replaces="    # example", given=(room, listen)
    )


@ReviewRule(
    name="patroni-own-login",
    title="pg_hba refuses Patroni itself",
    severity="error",
    summary="pg_hba does not admit the superuser from {host}",
    consequence="Patroni cannot connect to its own PostgreSQL.",
    correction="Add a rule for that login.",
    source="Patroni's postgresql/config.py, _get_tcp_local_address and resolve_connection_addresses",
    example=_own_rule_example(
        "    - local all postgres peer", "    - host all postgres 127.0.0.1/32 scram-sha-256"
    ),
)
def check_own_login(deployment: Deployment) -> Iterator[Problem]:
    """Report pg_hba rules that refuse Patroni's superuser connection to its local server."""
    for node in deployment.patroni.nodes:
        with skipping_unknown:
            login = (node.postgresql["database"].text or "postgres", user_name(node.local.login("superuser")))
            yield from _refused_own_login(deployment, node, login, "use_unix_socket")


@ReviewRule(
    name="patroni-own-replication",
    title="pg_hba refuses Patroni's own replication connection",
    severity="warning",
    summary="pg_hba does not admit Patroni's own replication connection from {host}",
    consequence="Patroni cannot read a running standby's timeline, so it can miss that a rewind is needed.",
    correction="Add a replication rule for {host}.",
    source="Patroni's postgresql/__init__.py, get_replica_timeline; postgresql/rewind.py, _get_local_timeline_lsn",
    example=_own_rule_example(
        "    - host all postgres 127.0.0.1/32 scram-sha-256",
        "    - host all postgres 127.0.0.1/32 scram-sha-256\n    - host replication copier 127.0.0.1/32 scram-sha-256",
    ),
)
def check_own_replication(deployment: Deployment) -> Iterator[Problem]:
    """Report pg_hba rules that refuse Patroni's replication connection to its local server."""
    for node in deployment.patroni.nodes:
        with skipping_unknown:
            yield from _refused_own_login(
                deployment, node, node.logins["replication"], "use_unix_socket_repl"
            )


@ReviewRule(
    name="patroni-allowlist",
    title="The REST API refuses another node",
    severity="warning",
    summary="restapi.allowlist does not include {host}",
    consequence="That node's requests for failsafe_mode are refused. So is patronictl on its host, unless "
    "allowlist_include_members is on.",
    correction="List every node.",
    source="Patroni's api.py, check_access and do_POST_failsafe",
    example=RuleExample(
        cluster="by host",
        files="db*/etc/patroni/patroni.yml",
        bad="restapi:\n  allowlist: [192.0.2.11]",
        good="restapi:\n  allowlist: [192.0.2.0/24]",
        replaces="restapi:",
    ),
)
def check_allowlist(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``restapi.allowlist`` that omits another node.

    A node with ``allowlist_include_members`` is skipped, unless ``failsafe_mode`` is on. The requests that the nodes
    send each other in that mode are not covered by ``allowlist_include_members``.
    """
    nodes = deployment.patroni.nodes
    for node in nodes:
        api = node.local.settings.below("restapi")
        if api["allowlist_include_members"].value and not node.dynamic.has_failsafe:
            continue
        try:
            allowed = [
                ip_network(entry.text, strict=False) for entry in api.below("allowlist").entries.values()
            ]
        except ValueError:
            continue  # a host name could resolve to any address
        others = [other.host for other in nodes if other.label != node.label and is_address(other.host)]
        for host in others:
            if allowed and not any(ip_address(host) in network for network in allowed):
                yield Problem(api["allowlist"], {"host": host})
