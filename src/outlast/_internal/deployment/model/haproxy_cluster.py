"""Decides which of HAProxy's backends lead to one cluster.

The same HAProxy may serve other clusters, even on the same hosts. A misconfigured backend still belongs to
its cluster, so the best-matching backends are chosen even if they match poorly. If a backend lists servers of two
clusters, the cluster with more enabled servers in that backend owns it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import IntEnum
from functools import cached_property
from typing import NamedTuple

from outlast._internal.deployment.formats.haproxy.sections import Section, Server
from outlast._internal.deployment.model.addresses import AddressBook, ip_version


class _Agreement(IntEnum):
    NO = 0
    MAYBE = 1
    YES = 2


class _BackendFit(NamedTuple):
    """How well a backend's server matches a node. A greater tuple is a better match."""

    overall: _Agreement
    host: _Agreement
    ports: _Agreement
    has_its_name: bool = False


class NodeEndpoint(NamedTuple):
    """The host and ports of a node. ``host`` is in the form that ``AddressBook.machine`` returns."""

    name: str
    host: str
    port: int | None
    api_port: int | None = None


@dataclass(frozen=True)
class ClusterEndpoints:
    """The addresses at which a proxy can reach one cluster.

    Attributes:
        rivals: The other clusters that the same proxy serves.
    """

    nodes: Sequence[NodeEndpoint]
    pooler_ports: Collection[int]
    addresses: AddressBook
    rivals: Sequence[ClusterEndpoints] = ()

    def own_backends(self, sections: Sequence[Section]) -> list[Section]:
        """Return the backends that lead to the cluster. If no node is known, return all database backends."""
        backends = self._possible_backends(sections)
        fits = {backend.at: self._fit(backend) for backend in backends}
        ranking = sorted(set(fits.values()), reverse=True)
        own = [backend for backend in backends if fits[backend.at] == ranking[0]]
        if ranking[1:] and ranking[1].overall and all(backend.is_named_for_reads for backend in own):
            own += [backend for backend in backends if fits[backend.at] == ranking[1]]
        checked = {place for backend in own for place in _checked_places(backend)}
        return [backend for backend in backends if checked & _checked_places(backend)]

    def is_named_in(self, sections: Sequence[Section]) -> bool:
        """Return whether a proxy with these sections serves the cluster.

        The proxy serves the cluster if a backend lists one of the cluster's hosts and does not belong to another
        cluster. If two clusters share a host, the ports decide. A server line that matches only this cluster's ports is
        enough, even in the other cluster's backend.
        """
        if any(
            self.has_host(server)
            for backend in self._possible_backends(sections)
            for server in backend.servers
        ):
            return True
        for backend in filter(self.is_database, sections):
            for server in backend.servers:
                for rival in self.rivals:
                    is_on_shared_host = self.has_exactly(backend, server) and rival.has_host(server)
                    if is_on_shared_host and not rival.has_exactly(backend, server):
                        return True
        return False

    def has_host(self, server: Server) -> bool:
        """Return whether a server is certainly on the host of a node."""
        return bool(self._nodes_at(server))

    def _possible_backends(self, sections: Sequence[Section]) -> list[Section]:
        databases = [section for section in sections if self.is_database(section)]
        return [backend for backend in databases if not self._is_foreign(backend, databases)]

    def is_database(self, section: Section) -> bool:
        """Return whether a section is an enabled backend for any PostgreSQL cluster."""
        if section.kind not in ("backend", "listen") or section.is_disabled or not section.servers:
            return False
        return section.leads_to in ("postgresql", "pooler") or any(
            server.port in (node.port, *self.pooler_ports)
            for server in section.servers
            for node in self._nodes_at(server)
            if server.port
        )

    def leads_here(self, backend: Section, server: Server) -> bool:
        """Return whether a server is certainly one of the nodes."""
        return any(self._port_fit(backend, server, node) is _Agreement.YES for node in self._nodes_at(server))

    def strangers(self, backend: Section) -> list[Server]:
        """Return the servers of a backend that are certainly not nodes of this cluster."""
        return [server for server in backend.servers if self.is_stranger(backend, server)]

    def is_stranger(self, backend: Section, server: Server) -> bool:
        """Return whether a server is certainly not a node of this cluster."""
        return bool(self.nodes) and (
            self._agreement(backend, server) is _Agreement.NO or self.is_rivals(backend, server)
        )

    @cached_property
    def _nodes_by_host(self) -> dict[str, list[NodeEndpoint]]:
        """The nodes for which ``_host_fit`` is certain, by the host of the server."""
        nodes = defaultdict[str, list[NodeEndpoint]](list)
        for node in self.nodes:
            for name in {node.host, node.name} - {""}:
                nodes[name].append(node)
        return nodes

    def _nodes_at(self, server: Server) -> list[NodeEndpoint]:
        return self._nodes_by_host[self.addresses.machine(server.database_host)]

    def is_rivals(self, backend: Section, server: Server) -> bool:
        """Return whether a server's host and ports match a node of another cluster, but no node of this cluster."""
        is_theirs = any(rival.has_exactly(backend, server) for rival in self.rivals)
        return is_theirs and not self.has_exactly(backend, server)

    def has_exactly(self, backend: Section, server: Server) -> bool:
        """Return whether a server has a node's host and ports.

        If the server is a connection pooler, its port need not be the node's. It is enough that its health check
        goes to the node's REST API port.
        """
        check_port = backend.check_port(server)
        for node in self._nodes_at(server):
            if check_port and node.api_port:
                if check_port == node.api_port and (server.port == node.port or server.is_pooler):
                    return True
            elif server.port and server.port == node.port:
                return True
        return False

    def _is_staged(self, own: Sequence[Server], strangers: Sequence[Server]) -> bool:
        """Return whether a backend still serves another cluster, and lists this one only for a future migration.

        In that case, this cluster's servers (``own``) are all disabled, and at least as many of the other servers
        (``strangers``) are enabled.
        """
        live = [server for server in strangers if server.is_enabled]
        if not own or len(live) < len(own) or any(server.is_enabled for server in own):
            return False
        return len(own) > 1 or any(server.host == own[0].host for server in live)

    def _is_foreign(self, backend: Section, others: Sequence[Section]) -> bool:
        """Return whether a backend belongs to another cluster.

        The other cluster's files may be missing. A backend is therefore also assumed to belong to another cluster if
        at least half of its servers are not this cluster's nodes, and another backend with the same role lists more
        of this cluster's nodes.
        """
        strangers = self.strangers(backend)
        own = [server for server in backend.servers if server not in strangers]
        if self._is_staged(own, strangers):
            return True
        for rival in self.rivals:
            theirs = [server for server in strangers if rival.leads_here(backend, server)]
            if theirs and _share(theirs) > _share(own):
                return True
        own_count = len(own)
        return 0 < own_count <= len(strangers) and any(
            other.role == backend.role
            and sum(self.leads_here(other, server) for server in other.servers) > own_count
            for other in others
        )

    def _agreement(self, backend: Section, server: Server) -> _Agreement:
        if self.leads_here(backend, server):
            return _Agreement.YES
        fits = (
            min(self._host_fit(server, node), self._port_fit(backend, server, node)) for node in self.nodes
        )
        return max(fits, default=_Agreement.NO)

    def _fit(self, backend: Section) -> _BackendFit:
        if any(self.leads_here(backend, server) for server in backend.servers):
            return _BackendFit(_Agreement.YES, _Agreement.YES, _Agreement.YES)
        fits = [_BackendFit(_Agreement.NO, _Agreement.NO, _Agreement.NO)]
        for server in backend.servers:
            for node in self.nodes:
                host, ports = self._host_fit(server, node), self._port_fit(backend, server, node)
                has_its_name = host is _Agreement.MAYBE and server.name == node.name
                fits.append(_BackendFit(min(host, ports), host, ports, has_its_name))
        return max(fits)

    def _host_fit(self, server: Server, node: NodeEndpoint) -> _Agreement:
        host = self.addresses.machine(server.database_host)
        if host and host in (node.host, node.name):
            return _Agreement.YES
        are_comparable = {host, node.host}.isdisjoint(("", "localhost")) and ip_version(host) == ip_version(
            node.host
        )
        return _Agreement.NO if are_comparable else _Agreement.MAYBE

    def _port_fit(self, backend: Section, server: Server, node: NodeEndpoint) -> _Agreement:
        check_port = backend.check_port(server)
        if (server.port and server.port == node.port) or (check_port and check_port == node.api_port):
            return _Agreement.YES
        if server.port in self.pooler_ports:  # several clusters may share a pooler
            return _Agreement.MAYBE if check_port and node.api_port else _Agreement.YES
        return _Agreement.MAYBE if server.port is None or server.is_pooler else _Agreement.NO


def _share(servers: Sequence[Server]) -> tuple[int, int]:
    return sum(server.is_enabled for server in servers), len(servers)


def _checked_places(backend: Section) -> set[tuple[str, int | None]]:
    return {(server.database_host, backend.check_port(server) or server.port) for server in backend.servers}
