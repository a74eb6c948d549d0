"""Builds the libpq connection string of a route, the endpoint through which clients reach the primary or standbys."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.hosts.base import PublishedPort
from outlast._internal.lab.interfaces.base import Role, RouteView
from outlast._internal.lab.routes.base import services_of
from outlast._internal.postgres.servers.dsn import multi_host_dsn

ROLES: Final[Mapping[Role, str]] = {Role.PRIMARY: "read-write", Role.STANDBY: "prefer-standby"}
"""The libpq ``target_session_attrs`` for each role that a route can lead to.

The option is set on routes through a proxy too, because a proxy that has not yet noticed a demotion would connect
the client to a node that rejects writes.
"""


def view(
    kind: str,
    role: Role,
    hosts: Sequence[tuple[str, int]],
    spec: ClusterSpec,
    published: PublishedPort | None = None,
    database: str | None = None,
) -> RouteView:
    """Describe a route: an endpoint at ``hosts`` through which clients reach a node that has ``role``.

    ``database`` overrides the cluster's database name.
    """
    dsn = multi_host_dsn(hosts, database or spec.database, spec.user, ROLES[role])
    return RouteView(f"{kind}-{role}", kind, dsn, published.port if published else None)


def proxy_views(
    kind: str, ports: Mapping[Role, int], spec: ClusterSpec, published: Mapping[str, PublishedPort]
) -> tuple[RouteView, ...]:
    """Describe the routes through a kind of proxy that has a port for each role, or () if the cluster has none."""
    services = services_of(spec, kind)
    if not services:
        return ()
    names = {Role.PRIMARY: services[0].name, Role.STANDBY: f"{services[0].name}/read"}
    return tuple(
        view(kind, role, [(service.address, port) for service in services], spec, published.get(names[role]))
        for role, port in ports.items()
    )
