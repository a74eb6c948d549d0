"""Matches the servers of HAProxy's backends with the cluster's nodes."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from outlast._internal.deployment.discovery.serving import best_of
from outlast._internal.deployment.formats.haproxy.sections import Server
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import HaproxyBackend, HaproxyConfig
from outlast._internal.deployment.model.nodes import DatabaseNode
from outlast._internal.review.subjects import once_per_deployment


def node_of(server: Server, deployment: Deployment) -> DatabaseNode | None:
    """Return the database node that an HAProxy ``server`` line leads to, or None if the user's files do not show it."""
    host, name = map(deployment.addresses.machine, (server.database_host, server.host))
    by_host, by_name = _node_index(deployment)
    nodes = by_host.get(host, []) if host else []
    if len(nodes) > 1:
        nodes = [node for node in nodes if node.port == server.port]
    return nodes[0] if nodes else by_name.get(name)


@once_per_deployment
def _node_index(deployment: Deployment) -> tuple[dict[str, list[DatabaseNode]], dict[str, DatabaseNode]]:
    """Return the nodes by their host, and the first node of each name."""
    by_host: dict[str, list[DatabaseNode]] = {}
    by_name: dict[str, DatabaseNode] = {}
    for node in deployment.nodes:
        by_host.setdefault(node.host, []).append(node)
        if isinstance(node.name, str):
            by_name.setdefault(node.name, node)
    return by_host, by_name


def servers_by_node(
    backend: HaproxyBackend, haproxy: HaproxyConfig, deployment: Deployment
) -> dict[DatabaseNode, list[Server]]:
    """Return, for each database node, the ``server`` lines of an HAProxy backend that match it best.

    The match also considers ports, because other lines may name the same host with the ports of another cluster.
    """
    on_host: dict[DatabaseNode, list[Server]] = {}
    for server in backend.servers:
        node = node_of(server, deployment)
        if node and not haproxy.cluster.is_rivals(backend.section, server):
            on_host.setdefault(node, []).append(server)

    def fit(node: DatabaseNode, server: Server) -> tuple[int, bool]:
        has_port = server.port in (node.port, *haproxy.cluster.pooler_ports) or server.is_pooler
        has_api = node.api_port is not None and backend.section.check_port(server) == node.api_port
        return has_port + has_api, server.is_enabled

    best = {node: best_of(servers, partial(fit, node)) for node, servers in on_host.items()}
    # Several foreign ports on one host are other servers, such as containers, and not one mistyped port.
    return {
        node: servers
        for node, servers in best.items()
        if fit(node, servers[0])[0] or len({server.port for server in servers}) == 1
    }


def candidates(
    haproxy: HaproxyConfig, deployment: Deployment
) -> Iterator[tuple[HaproxyBackend, Server, DatabaseNode]]:
    """Yield the ``server`` lines of HAProxy's write backends, but only for nodes that can become the primary."""
    for backend in haproxy.write_backends:
        for node, servers in servers_by_node(backend, haproxy, deployment).items():
            if node.may_lead:
                yield from ((backend, server, node) for server in servers)


def is_main(backend: HaproxyBackend, haproxy: HaproxyConfig) -> bool:
    """Return whether clients certainly rely on a backend to find the primary, as opposed to reaching a single node."""
    if not backend.selects_primary and not haproxy.has_all_files:
        return backend.section.is_named_for_writes
    rivals = haproxy.write_backends if backend.selects_primary else haproxy.backends
    return len(rivals) == 1 or (backend.section.is_named_for_writes and len(backend.servers) > 1)
