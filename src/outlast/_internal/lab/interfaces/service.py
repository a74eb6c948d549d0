"""Services, such as load balancers, poolers and exporters. Each runs on its own host alongside the nodes."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final, Protocol, runtime_checkable

from outlast._internal.base.config.cluster import ClusterSpec, ServiceSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.registry import Registry
from outlast._internal.base.unavailable import MayBeUnavailable
from outlast._internal.lab.clusters.diagnosis import Examination
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.interfaces.defaults import RenderedSettings


class Service(MayBeUnavailable[ClusterSpec], ABC):
    """A kind of service, such as HAProxy. An instance is stateless and serves every cluster.

    Attributes:
        kind: The service's ``kind`` in a cluster file.
        role: The role that ``outlast status`` shows for the service.
        purpose: A more exact word, which the table of nodes shows instead of the role.
        owner: The system that the service belongs to, or None if the service works with any system.
        ports: The ports that the service listens on, by purpose. The purpose "" is the main port. Each port is
            forwarded from this machine into the lab. The forwarded port is called NAME for the main port and
            NAME/PURPOSE otherwise, where NAME is the service's name.
        processes: The names of the service's processes in start order, with the server last.
        logs: The paths of the service's logs by name, relative to its host's directory.
        page: The URL path of a web page on the main port, or None. If there is a page, the port that is forwarded
            from this machine gets the same number as the main port, provided that the number is free.
        relays_tls: Whether clients make TLS connections to the nodes through the service's address, so that the
            nodes' certificates must include that address.
        runs_operator_scripts: Whether scripts on the service's host repair the cluster as a human operator would.
            If so, each run tells the scripts which repairs are forbidden.
        examinations: The checks that ``outlast doctor --lab`` runs in a lab with this service, by display name.
        monitors: Whether this is a monitoring service. A suite with the ``watched`` option adds all such services
            to its clusters.
        builds: The programs that only this service runs, and for which the cluster's ``bin`` setting can name the
            user's own build.
    """

    kind: str
    role: Role
    purpose: str | None = None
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

    def unavailable_reason(self, subject: ClusterSpec, /) -> str | None:
        """Return why the service cannot run with this cluster on this machine, or None if it can."""
        return None

    def available(
        self, subject: ClusterSpec | None = None, /, *, spec: ClusterSpec | None = None
    ) -> str | None:
        """The older name of ``unavailable_reason``. Release 0.2 passed the cluster as ``spec``.

        This is only the default. A subclass that overrides either name gets its override under both.
        """
        return None

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why the service does not support the cluster's settings, or None if it does."""
        return None

    @abstractmethod
    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Start the service's processes that are not running, and wait until it is ready.

        Raises ClusterError if it does not start in time. A cluster without a primary is not an error.
        """

    @abstractmethod
    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return whether the service is working now."""

    def page_line(self, cluster: Cluster, service: ServiceSpec, url: str) -> str:
        """Return the line that ``outlast up`` and ``outlast status`` print for the service's web page."""
        return f"{service.kind}: {url}"

    def rendered_settings(self, spec: ClusterSpec, service: ServiceSpec) -> Sequence[RenderedSettings]:
        """Return the service's settings in a lab. A report lists the settings that differ from the defaults."""
        return ()


class SystemService(Service):
    """A service that the system named in ``owner`` deploys itself, and manages as a member of its cluster."""

    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Start the service through the cluster's ``start_node``."""
        await cluster.start_node(service.name)

    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return whether the cluster's current status shows the service as healthy."""
        return (await cluster.view()).node(service.name).healthy


@runtime_checkable
class Refreshable(Protocol):
    """A service that is configured with the list of nodes, and can reload that list while it runs."""

    async def refresh(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Update the service with the nodes in the cluster's spec. Existing connections may be closed.

        Raises ClusterError if the service is not working afterwards.
        """
        ...


@runtime_checkable
class ReceivesAlerts(Protocol):
    """A service that receives alerts. Outlast forwards them to the user's webhook."""

    def alert_reader(self, cluster: Cluster, service: ServiceSpec) -> Callable[[], list[Mapping[str, JSON]]]:
        """Return a function that returns every alert event so far, oldest first."""
        ...


SERVICES: Final[Registry[Service]] = Registry("services", Service, named_by="kind")
"""The services that plugins offer, by kind."""


def with_kinds(spec: ClusterSpec, kinds: Iterable[str]) -> ClusterSpec:
    """Return the spec with a service added for each of ``kinds`` that is missing."""
    taken = {member.name for member in spec.members()}
    added = []
    for kind in kinds:
        if all(service.kind != kind for service in spec.services):
            names = (kind, *(f"{kind}-{number}" for number in range(2, 99)))
            added.append(ServiceSpec(name=next(name for name in names if name not in taken), kind=kind))
    return replace(spec, services=(*spec.services, *added)) if added else spec
