"""The ``Route`` interface. A route is a way for clients to reach whichever node currently has a given role."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol, runtime_checkable

from outlast._internal.base.config.cluster import ClusterSpec, ServiceSpec
from outlast._internal.lab.hosts.base import PublishedPort
from outlast._internal.lab.interfaces.base import OutageModel, RouteView


class Route(Protocol):
    """A kind of route, such as libpq or HAProxy. Implementations are stateless."""

    @property
    def kind(self) -> str:
        """The route's name, which is the value that ``--route`` accepts."""
        ...

    @property
    def services(self) -> tuple[str, ...]:
        """The kinds of proxy service that the route needs, in startup order."""
        ...

    @property
    def prepared(self) -> bool:
        """Whether the route supports prepared statements."""
        ...

    def views(self, spec: ClusterSpec, published: Mapping[str, PublishedPort]) -> tuple[RouteView, ...]:
        """Describe how clients reach each role through this route, or return () if the cluster lacks its proxies."""
        ...


@runtime_checkable
class DelaysClients(Protocol):
    """A route, such as a proxy, that may take a while to send clients to a new primary."""

    def delay(self, spec: ClusterSpec) -> OutageModel | None:
        """Return the downtime that the route's settings add, or None if the cluster's timing model covers it."""
        ...


def services_of(spec: ClusterSpec, kind: str) -> tuple[ServiceSpec, ...]:
    """Return the services of the given kind in a spec."""
    return tuple(service for service in spec.services if service.kind == kind)
