"""The client's own library tries every node in turn: nothing stands between, and nothing has to be told."""

from __future__ import annotations

from collections.abc import Mapping

from outlast.config.cluster import ClusterSpec, preferred_nodes
from outlast.hosts.base import PublishedPort
from outlast.plugins.postgres.routes.connection import ROLES, view
from outlast.plugins.postgres.servers.settings import POSTGRES_PORT
from outlast.systems.base import RouteView


class LibpqRoute:
    """A connection string with all nodes, those of ``prefer_zone`` first, and the session attributes that it wants."""

    kind = "libpq"
    services: tuple[str, ...] = ()
    prepared = True

    def views(self, spec: ClusterSpec, published: Mapping[str, PublishedPort]) -> tuple[RouteView, ...]:
        """Return the route to each role; there is one for every cluster of servers."""
        preferred = preferred_nodes(spec)
        nodes = sorted(spec.nodes, key=lambda node: node not in preferred)
        hosts = [(node.address, POSTGRES_PORT) for node in nodes]
        return tuple(view(self.kind, role, hosts, spec) for role in ROLES)
