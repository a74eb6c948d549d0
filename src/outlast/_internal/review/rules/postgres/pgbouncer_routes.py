"""Review rules for connections through PgBouncer.

A problem is an error only if HAProxy sends writes through PgBouncer, and the problem keeps them from reaching a node.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import PurePath
from typing import Final

from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import HaproxyConfig
from outlast._internal.deployment.model.nodes import DatabaseNode
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig, PooledDatabase
from outlast._internal.results.history.duties import SERVES
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.postgres.haproxy.nodes import candidates, is_main
from outlast._internal.review.subjects import grouped, once_per_deployment

_DATABASE: Final = "* = host=127.0.0.1 port=5432"
_LOOPBACK: Final = re.compile(r"localhost|127\.[\d.]+|::1")


def _readable_poolers(deployment: Deployment) -> list[PgbouncerConfig]:
    return [pooler for pooler in deployment.pgbouncer if not pooler.malformed_line]


def _nodes_beside(pooler: PgbouncerConfig, deployment: Deployment) -> list[DatabaseNode]:
    return _nodes_by_host(deployment).get(pooler.host_name, []) if pooler.host_name else []


@once_per_deployment
def _nodes_by_host(deployment: Deployment) -> dict[str, list[DatabaseNode]]:
    return grouped((node for node in deployment.nodes if node.port), lambda node: node.parameters.host)


def _is_placed(pooler: PgbouncerConfig, deployment: Deployment) -> bool:
    """Return whether a pooler's host is known from the path of its file, as opposed to being inferred."""
    names = [pooler.host_name, *(node.label for node in _nodes_beside(pooler, deployment))]
    is_named = any(name and re.search(rf"\b{re.escape(name)}\b", pooler.file.file) for name in names)
    return deployment.stack.is_by_host or is_named


def _write_address(pooler: PgbouncerConfig, deployment: Deployment) -> str:
    """Return the address that HAProxy uses for ``pooler``.

    Return "" unless the files show for certain that HAProxy sends writes through the pooler to the node on the
    pooler's host.
    """
    if not pooler.is_complete:
        return ""
    return _write_addresses(deployment).get((pooler.host_name, pooler.listen_port), "")


@once_per_deployment
def _write_addresses(deployment: Deployment) -> dict[tuple[str, int | None], str]:
    """Return the addresses to which an HAProxy certainly sends writes, by the node's host and the pooler's port."""
    addresses: dict[tuple[str, int | None], str] = {}
    for haproxy in deployment.haproxy:
        first, *others = (
            _dialled_addresses(outcome, deployment) for outcome in (haproxy, *haproxy.alternatives)
        )
        for place, address in first.items() if haproxy.has_all_alternatives else ():
            if address and all(other.get(place) for other in others):
                addresses.setdefault(place, address)
    return addresses


def _dialled_addresses(haproxy: HaproxyConfig, deployment: Deployment) -> dict[tuple[str, int | None], str]:
    addresses: dict[tuple[str, int | None], str] = {}
    for backend, server, node in candidates(haproxy, deployment):
        is_beside = node.port and node.parameters.host and server.host == server.database_host
        is_dialled = is_beside and server.is_certain and server.port != node.port
        if is_dialled and backend.selects_primary and is_main(backend, haproxy):
            addresses.setdefault(
                (node.parameters.host, server.port), deployment.addresses.machine(server.host)
            )
    return addresses


def _fixed_node(
    database: PooledDatabase, pooler: PgbouncerConfig, deployment: Deployment
) -> DatabaseNode | None:
    """Return the node that a database entry always connects to, or None.

    If several hosts run PgBouncer, an entry for the node on the pooler's own host is normal and does not count.
    """
    target = deployment.addresses.machine(database.host)
    if target in ("", "localhost"):
        return None
    is_beside_each = len(deployment.running("pgbouncer")) > 1
    for node in deployment.nodes:
        is_own = is_beside_each and node.parameters.host == pooler.host_name
        if (target, database.port) == (node.host, node.port) and not is_own:
            return node
    return None


def _has_wrong_port(database: PooledDatabase, pooler: PgbouncerConfig, deployment: Deployment) -> bool:
    """Return whether a database entry for localhost uses a port that neither the local node nor a local HAProxy has."""
    nodes = _nodes_beside(pooler, deployment)
    if not nodes or not database.port or deployment.addresses.machine(database.host) != "localhost":
        return False
    beside = [haproxy for haproxy in deployment.haproxy if haproxy.service.host.name == pooler.host_name]
    return database.port not in {node.port for node in nodes} | _ports_of(beside)


def _ports_of(proxies: list[HaproxyConfig]) -> set[int]:
    outcomes = (outcome for haproxy in proxies for outcome in (haproxy, *haproxy.alternatives))
    return {bound.port for outcome in outcomes for bound in outcome.ports}


def _cuts_off_writes(pooler: PgbouncerConfig, deployment: Deployment) -> bool:
    """Return whether HAProxy sends a node's writes to ``pooler``, but the pooler cannot pass them on to that node.

    That is so if every database entry has a wrong port or always connects to another node. Entries whose names
    suggest read-only use are ignored.
    """
    if not _write_address(pooler, deployment):
        return False
    own = _nodes_beside(pooler, deployment)
    return all(
        _has_wrong_port(database, pooler, deployment)
        or _fixed_node(database, pooler, deployment) not in (None, *own)
        for database in pooler.databases.values()
        if not database.is_named_for_reads
    )


def _may_be_rewritten(database: PooledDatabase, pooler: PgbouncerConfig, deployment: Deployment) -> bool:
    """Return whether a failover script may rewrite a database entry.

    repmgr and Pgpool-II run the user's commands in every failover, and pg_auto_failover runs none.
    """
    if deployment.keepers:
        return database.at.file != pooler.file.file
    nodes = deployment.patroni.nodes
    sections = [settings for node in nodes for settings in (node.local.settings, node.dynamic.settings)]
    callbacks = {
        at.text for settings in sections for at in settings.below("postgresql.callbacks").entries.values()
    }
    unrelated = {
        call.at.text
        for call in deployment.script_calls
        if call.script and "bouncer" not in call.script.text.lower()
    }
    return not nodes or not callbacks <= unrelated or database.at.file != pooler.file.file


def _fixed_host_words(database: PooledDatabase, node: DatabaseNode, deployment: Deployment) -> dict[str, str]:
    """Return the message template values for pgbouncer-fixed-host.

    If a script that the cluster runs mentions the database's file, the values name that script.
    """
    for call in deployment.script_calls:
        if call.script and PurePath(database.at.file).name in code_of(call.script.text):
            target = f"{node.label}, unless {call.at.text} rewrites it"
            return {
                "node": node.label,
                "target": target,
                "change": "a change of primary that does not run that script",
            }
    return {"node": node.label, "target": f"always {node.label}"}


@ReviewRule(
    name="pgbouncer-fixed-host",
    title="PgBouncer always connects to one node",
    severity="error",
    summary="The host of the database {key} is {target}",
    consequence="Clients stay with {node} after {change}.",
    correction="Point it to an address that follows the primary, or to 127.0.0.1 if HAProxy chooses the node.",
    usual_words={"target": "always one node", "change": "a failover, unless a script rewrites this line"},
    source='pgbouncer(5), "Section [databases]", host',
    example=RuleExample(
        cluster="by host",
        files="db2/etc/pgbouncer/pgbouncer.ini",
        bad="* = host=192.0.2.11 port=5432",
        good=_DATABASE,
        given=[("*/etc/patroni/role-change.sh", "sudo systemctl reload pgbouncer\n", "")],
    ),
    compares_files=True,
)
def check_fixed_hosts(deployment: Deployment) -> Iterator[Problem]:
    """Report a database entry that always connects to one node.

    An entry whose name mentions reads, reports or a standby is skipped, because it may be tied to a node on purpose.
    """
    for pooler in _readable_poolers(deployment):
        is_cut_off = _is_placed(pooler, deployment) and _cuts_off_writes(pooler, deployment)
        for database in pooler.databases.values():
            if not database.is_named_for_reads and (node := _fixed_node(database, pooler, deployment)):
                is_certain = is_cut_off and not _may_be_rewritten(database, pooler, deployment)
                yield Problem(
                    database.at, _fixed_host_words(database, node, deployment), is_certain=is_certain
                )


@ReviewRule(
    name="pgbouncer-port",
    title="PgBouncer connects to a port that its node does not use",
    severity="error",
    summary="The database {key} does not use the port of {node}, {port}",
    consequence="Clients cannot connect, unless another proxy listens on that port.",
    correction="Use port {port}.",
    source='pgbouncer(5), "Section [databases]", port',
    example=RuleExample(
        cluster="by host",
        files="*/etc/pgbouncer/pgbouncer.ini",
        bad="* = host=127.0.0.1 port=5433",
        good=_DATABASE,
    ),
    compares_files=True,
    duty=SERVES,
)
def check_ports(deployment: Deployment) -> Iterator[Problem]:
    """Report a database entry for localhost whose port is not that of the local node or HAProxy.

    That port may belong to a proxy that is missing from the reviewed files. The problem is therefore certain only if
    such a proxy is unlikely: the user gave a directory of files for each host, or some PgBouncer entry uses its local
    node's port directly.
    """
    poolers = _readable_poolers(deployment)
    shows_all = deployment.stack.is_by_host or any(_uses_node_port(pooler, deployment) for pooler in poolers)
    for pooler in poolers:
        is_cut_off = shows_all and _is_placed(pooler, deployment) and _cuts_off_writes(pooler, deployment)
        for database in pooler.databases.values():
            if _has_wrong_port(database, pooler, deployment):
                node = _nodes_beside(pooler, deployment)[0]
                is_certain = is_cut_off and not database.is_named_for_reads
                yield Problem(database.at, {"node": node.label, "port": node.port}, is_certain=is_certain)


def _uses_node_port(pooler: PgbouncerConfig, deployment: Deployment) -> bool:
    ports = {database.port for database in pooler.databases.values() if not database.is_named_for_reads}
    return any(node.port in ports for node in _nodes_beside(pooler, deployment))


@ReviewRule(
    name="pgbouncer-listen",
    title="PgBouncer does not listen where other hosts connect",
    severity="error",
    summary="listen_addr is {value}",
    consequence="Proxies and clients on other hosts cannot reach PgBouncer.",
    correction="Listen on {address}.",
    cost="Other hosts can then try to log in.",
    source="pgbouncer(5), listen_addr: without it, only a Unix socket is opened",
    example=RuleExample(
        cluster="by host",
        files="db3/etc/pgbouncer/pgbouncer.ini",
        bad="listen_addr = 127.0.0.1",
        good="listen_addr = 192.0.2.13",
    ),
    compares_files=True,
    duty=SERVES,
)
def check_listen_addresses(deployment: Deployment) -> Iterator[Problem]:
    """Report a PgBouncer that does not listen where other hosts connect.

    The problem is not an error if an included file is missing, because that file may set ``listen_addr``. Nor is it
    an error if the host has a systemd socket unit for PgBouncer, which replaces ``listen_addr``.
    """
    for pooler in _readable_poolers(deployment):
        at, listening = pooler.settings["listen_addr"], pooler.listen_addresses
        is_local = all(map(_LOOPBACK.fullmatch, listening))
        dialled = _write_address(pooler, deployment) if _is_placed(pooler, deployment) else ""
        if dialled not in ("", "localhost") and (is_local or deployment.addresses.excludes(at.text, dialled)):
            has_socket_unit = pooler.service and pooler.service.host.matching("*/pgbouncer*.socket")
            yield Problem(at, {"address": dialled}, is_certain=not has_socket_unit)
        elif is_local and (pooler.is_complete or listening):
            yield Problem(
                at, {"address": "the host's address, unless all clients are local"}, is_certain=False
            )
