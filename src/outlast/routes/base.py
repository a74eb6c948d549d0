"""A route: a way for clients in the lab to reach whichever node holds a role."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from outlast.config.cluster import ClusterSpec, ServiceSpec
from outlast.hosts.base import PublishedPort
from outlast.moved import moved_names
from outlast.systems.base import OutageModel, RouteView


class Route(Protocol):
    """A kind of route. Stateless."""

    @property
    def kind(self) -> str:
        """The route's name, which is the value that ``--route`` accepts."""
        ...

    @property
    def services(self) -> tuple[str, ...]:
        """The kinds of proxy that it needs, in the order in which they start."""
        ...

    @property
    def prepared(self) -> bool:
        """Whether it supports prepared statements."""
        ...

    def views(self, spec: ClusterSpec, published: Mapping[str, PublishedPort]) -> tuple[RouteView, ...]:
        """Return the route to each role, or () if the cluster lacks its proxies."""
        ...


@runtime_checkable
class DelaysClients(Protocol):
    """A route that may take a while to follow a new primary."""

    def delay(self, spec: ClusterSpec) -> OutageModel | None:
        """Return how much the route's settings add to an outage, or None if the manager's own margin covers that."""
        ...


def services_of(spec: ClusterSpec, kind: str) -> tuple[ServiceSpec, ...]:
    """Return the services of the given kind in a spec."""
    return tuple(service for service in spec.services if service.kind == kind)


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)
