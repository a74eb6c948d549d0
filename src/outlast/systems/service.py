"""A service: what runs beside the nodes on a host of its own, such as a balancer, a pooler or an exporter."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final, Protocol, runtime_checkable

from outlast.clusters.diagnosis import Examination
from outlast.config.cluster import ClusterSpec, ServiceSpec
from outlast.history.history import JSON
from outlast.registry import Registry
from outlast.systems.base import Cluster, Role
from outlast.systems.defaults import RenderedSettings
from outlast.unavailable import MayBeUnavailable


class Service(MayBeUnavailable[ClusterSpec], ABC):
    """A kind of service. It is stateless, and ``unavailable_reason`` tells why it cannot run beside a cluster.

    Attributes:
        kind: Its name in a cluster file.
        role: What ``status`` calls it.
        owner: The one system that it belongs to; None if it works beside any.
        ports: Where it listens, by purpose; "" is its main port. Each is published as NAME or NAME/PURPOSE.
        processes: The names of its processes in the order in which they start, its server last.
        logs: Its logs by name, as paths below its host's directory.
        page: The path of a page on its main port for the user to open. That port keeps its number if it is free.
        relays_tls: Whether clients reach the nodes' TLS at its address, so that their certificates must name it.
        runs_operator_scripts: Whether scripts on its host act as an operator, so that they need a run's restrictions.
        examinations: What ``outlast doctor --lab`` checks in a lab that has this service, by the name that it prints.
        monitors: Whether it is part of the monitoring that a suite with ``watched`` gives its clusters.
        builds: The names in a cluster's ``bin`` that only this service runs.
    """

    kind: str
    role: Role
    owner: str | None = None
    ports: Mapping[str, int] = {}
    processes: tuple[str, ...] = ()
    logs: Mapping[str, str] = {}
    page: str | None = None
    relays_tls: bool = False
    runs_operator_scripts: bool = False
    monitors: bool = False
    builds: tuple[str, ...] = ()
    examinations: Mapping[str, Examination] = {}

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return which of its settings it refuses, or None."""
        return None

    @abstractmethod
    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Start those of its processes that do not run, and return once it serves.

        Raises ClusterError if it does not start in time. A cluster without a primary is not an error.
        """

    @abstractmethod
    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return whether it serves now."""

    def page_line(self, cluster: Cluster, service: ServiceSpec, url: str) -> str:
        """Return the line that ``up`` and ``status`` print for its page."""
        return f"{service.kind}: {url}"

    def rendered_settings(self, spec: ClusterSpec, service: ServiceSpec) -> Sequence[RenderedSettings]:
        """Return the settings that a lab gives it. A report lists those that differ from the defaults."""
        return ()


class SystemService(Service):
    """A service that its owner deploys, and that the owner's cluster treats as one of its members."""

    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Have the cluster start it."""
        await cluster.start_node(service.name)

    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return what the cluster's view shows."""
        return (await cluster.view()).node(service.name).healthy


@runtime_checkable
class Refreshable(Protocol):
    """A service that knows the nodes, and can learn of a change while it serves."""

    async def refresh(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Give it the spec's nodes without ending its connections. Raises ClusterError if it then does not serve."""
        ...


@runtime_checkable
class ReceivesAlerts(Protocol):
    """A service that learns of alerts, which the user's webhook gets too."""

    def alert_reader(self, cluster: Cluster, service: ServiceSpec) -> Callable[[], list[Mapping[str, JSON]]]:
        """Return a function that returns every alert event so far, oldest first."""
        ...


SERVICES: Final[Registry[Service]] = Registry("services", Service, named_by="kind")
"""The services that plugins offer, by kind."""


def with_kinds(spec: ClusterSpec, kinds: Iterable[str]) -> ClusterSpec:
    """Return the cluster with a service of each of these kinds. Those that it has stay as they are."""
    taken = {member.name for member in spec.members()}
    added = []
    for kind in kinds:
        if all(service.kind != kind for service in spec.services):
            names = (kind, *(f"{kind}-{number}" for number in range(2, 99)))
            added.append(ServiceSpec(name=next(name for name in names if name not in taken), kind=kind))
    return replace(spec, services=(*spec.services, *added)) if added else spec
