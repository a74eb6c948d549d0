"""The libpq connection string of a route."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.hosts.base import PublishedPort
from outlast.plugins.postgres.servers.dsn import multi_host_dsn
from outlast.systems.base import Role, RouteView

ROLES: Final[Mapping[Role, str]] = {Role.PRIMARY: "read-write", Role.STANDBY: "prefer-standby"}
"""The roles that a route leads to, and what libpq calls the wish for it. It also asks through a balancer: one that
has not noticed yet that its server was demoted would lead to a node that refuses writes."""


def view(
    kind: str,
    role: Role,
    hosts: Sequence[tuple[str, int]],
    spec: ClusterSpec,
    published: PublishedPort | None = None,
    database: str | None = None,
) -> RouteView:
    """Return the route to a role over any of hosts. database: where it differs from the cluster's."""
    dsn = multi_host_dsn(hosts, database or spec.database, spec.user, ROLES[role])
    return RouteView(f"{kind}-{role}", kind, dsn, published.port if published else None)
