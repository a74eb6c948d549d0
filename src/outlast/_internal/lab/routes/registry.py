"""The registry of routes, and functions that find the routes of a cluster.

A route is a way for clients to reach the database: directly with libpq, or through a proxy such as HAProxy.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

from outlast._internal.base.config.cluster import ClusterSpec, ServiceSpec
from outlast._internal.base.config.imported import with_replacements
from outlast._internal.base.config.traits import TRAITS
from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.registry import Registry
from outlast._internal.lab.interfaces.base import Cluster, HasRoutes, HasServers, OutageModel, Role, RouteView
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.lab.interfaces.service import SERVICES
from outlast._internal.lab.routes.base import DelaysClients, Route, services_of


class _Routes(Registry[Route]):
    def _defect(self, name: str, part: Any) -> str | None:
        if defect := super()._defect(name, part):
            return defect
        unknown = [kind for kind in part.services if SERVICES.get(kind) is None]
        return f"requires the service {unknown[0]}, which no plugin provides" if unknown else None

    def _is_reserved(self, name: str) -> bool:
        return any(name in traits.routes for traits in TRAITS.built_in())


ROUTES: Final[Registry[Route]] = _Routes("routes", Route, named_by="kind")
"""The routes that plugins offer, by kind."""

DEFAULT_ROUTE: Final = "libpq"
"""The route to use if neither ``--route`` nor the cluster names one. Clients find the primary themselves."""


def refused(spec: ClusterSpec) -> str | None:
    """Return why the cluster's settings are invalid for its client route or for a service such as HAProxy, or None.

    Every service that any route needs is checked, even if the cluster lacks that service, because a drill may add
    it.
    """
    if (own := spec.client_route) and own not in spec.traits.routes and not _has_services(spec, own):
        return f"client_route: the cluster lacks the services for the route {own}; add them, or set client_route=null"
    kinds = [kind for route in ROUTES.values() for kind in route.services]
    kinds += [service.kind for service in spec.services]
    return next(
        filter(None, (SERVICES[kind].illegal(spec) for kind in dict.fromkeys(kinds) if kind in SERVICES)),
        None,
    )


def _has_services(spec: ClusterSpec, kind: str) -> bool:
    return kind in ROUTES and all(services_of(spec, service) for service in ROUTES[kind].services)


def own_route(cluster: Cluster) -> str:
    """Return the clients' default route: the cluster's ``client_route``, the system's own balancer, or libpq."""
    if cluster.spec.client_route:
        return cluster.spec.client_route
    if isinstance(cluster, HasServers) and isinstance(cluster, HasRoutes):
        return next((route.kind for route in cluster.routes()), DEFAULT_ROUTE)
    return DEFAULT_ROUTE


def with_route(spec: ClusterSpec, kind: str | None) -> ClusterSpec:
    """Return the spec after adding any missing services, such as HAProxy, that the route ``kind`` needs.

    Raises:
        UnavailableError: One of the route's services cannot run here.
    """
    if kind is None or kind not in ROUTES:
        return spec
    taken = {member.name for member in spec.members()}
    added = tuple(
        ServiceSpec(name=_free(service, taken), kind=service)
        for service in ROUTES[kind].services
        if not services_of(spec, service)
    )
    if added:
        spec = with_replacements(spec, replace(spec, services=(*spec.services, *added)), f"the route {kind}")
    for service in ROUTES[kind].services:
        if reason := SERVICES[service].unavailable_reason(spec):
            raise UnavailableError(f"the route {kind} is not available: {reason}")
    return spec


def routes(cluster: Cluster) -> tuple[RouteView, ...]:
    """Return all routes that a cluster currently has. The system's own routes come last."""
    views: list[RouteView] = []
    if isinstance(cluster, HasServers) and not isinstance(cluster, ConfinesLoad):
        for route in ROUTES.values():
            if all(
                service.name in cluster.lab.hosts
                for kind in route.services
                for service in services_of(cluster.spec, kind)
            ):
                with ROUTES.skip_if_broken(route.kind):
                    views += route.views(cluster.spec, cluster.lab.published)
    if isinstance(cluster, HasRoutes):
        views += [route for route in cluster.routes() if route.name not in {other.name for other in views}]
    return tuple(views)


def route(cluster: Cluster, kind: str, role: Role) -> RouteView:
    """Return the cluster's route named ``KIND-ROLE``, such as ``libpq-primary``.

    Raises UnavailableError if there is no such route.
    """
    views = routes(cluster)
    for view in views:
        if view.name == f"{kind}-{role}":
            return view
    there = ", ".join(dict.fromkeys(view.kind for view in views)) or "none"
    raise UnavailableError(
        f"{cluster.spec.name} has no {kind} route to a {role}",
        hint=f"use an available route ({there}), or omit --lab to start a new lab with the required proxy",
    )


def check_route(cluster: Cluster, kind: str) -> None:
    """Raise UnavailableError if clients cannot use this kind of route on this cluster.

    On a cluster without PostgreSQL servers, the default ``libpq`` is accepted and means the system's own
    route.
    """
    if isinstance(cluster, HasServers) or kind != DEFAULT_ROUTE:
        for role in (Role.PRIMARY, Role.STANDBY):
            route(cluster, kind, role)


def outage_model(cluster: Cluster, kind: str) -> OutageModel:
    """Return the cluster's downtime model, extended by any delay that this kind of route adds."""
    model = cluster.model
    taken: object = ROUTES.get(kind)
    delay = taken.delay(cluster.spec) if isinstance(taken, DelaysClients) else None
    if delay is None:
        return model
    return replace(model, outage_s=model.outage_s + delay.outage_s, reason=f"{model.reason} + {delay.reason}")


def carries_prepared(kind: str) -> bool:
    """Return whether a client's prepared statements keep working on this kind of route."""
    return ROUTES[kind].prepared if kind in ROUTES else True


def _free(name: str, taken: set[str]) -> str:
    number = 1
    free = name
    while free in taken:
        number += 1
        free = f"{name}-{number}"
    return free
