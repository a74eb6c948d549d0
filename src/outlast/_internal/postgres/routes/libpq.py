"""The libpq route: the client library tries each node in turn, with no proxy in between and nothing to reconfigure."""

from __future__ import annotations

from collections.abc import Mapping

from outlast._internal.base.config.cluster import ClusterSpec, preferred_nodes
from outlast._internal.lab.hosts.base import PublishedPort
from outlast._internal.lab.interfaces.base import OutageModel, RouteView
from outlast._internal.postgres.endpoint import endpoint_of
from outlast._internal.postgres.routes.connection import ROLES, view
from outlast._internal.postgres.servers.settings import POSTGRES_PORT


class LibpqRoute:
    """Connects clients without a proxy, through a multi-host connection string with ``target_session_attrs``.

    The nodes that are in the cluster's ``prefer_zone`` come first in the string.
    """

    kind = "libpq"
    services: tuple[str, ...] = ()
    prepared = True

    def delay(self, spec: ClusterSpec) -> OutageModel | None:
        """Return how long the cluster's endpoint keeps pointing to the old primary after a failover.

        The endpoint is a single host name for the primary, as on a managed database. Return None if the cluster has
        none.
        """
        if (endpoint := endpoint_of(spec)) is None:
            return None
        return OutageModel(endpoint.stale_s, f"{endpoint.stale_s:g} s for the endpoint's stale name")

    def views(self, spec: ClusterSpec, published: Mapping[str, PublishedPort]) -> tuple[RouteView, ...]:
        """Return the connection details for each role that a client can ask for. Every PostgreSQL cluster has them."""
        preferred = preferred_nodes(spec)
        nodes = sorted(spec.nodes, key=lambda node: node not in preferred)
        hosts = [(node.address, POSTGRES_PORT) for node in nodes]
        return tuple(view(self.kind, role, hosts, spec) for role in ROLES)
