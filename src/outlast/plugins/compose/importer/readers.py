"""``ContainerReader``: the protocol through which a cluster manager's plugin recognises and reads its containers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, Protocol

from outlast.config.importers.base import At
from outlast.plugins.compose.importer.container import Container
from outlast.plugins.postgres.importers.draft import Draft, DraftNode
from outlast.registry import Registry

MANAGED: Final = 8
"""The minimum ``ContainerRole.strength`` for a container with a manager's own program, variables or configuration."""


@dataclass(frozen=True, slots=True)
class ContainerRole:
    """A container's role under one cluster manager.

    Attributes:
        strength: How good the evidence is, on the scale of ``Draft.claim``. The strongest role wins.
        at: The location of the evidence.
        kind: ``node``, or the kind of a service such as ``monitor``.
        cluster: A name that distinguishes its cluster from others with the same manager, or "" if the files
            have none.
        name: The node's name, if it differs from the service's name.
        excluded: Why the container is left out of the lab, or "" if it is included.
    """

    strength: int
    at: At
    kind: str = "node"
    cluster: str = ""
    name: str = ""
    excluded: str = ""


@dataclass(slots=True)
class ContainerCluster:
    """The containers of the cluster that is imported.

    Attributes:
        nodes: Each database server's container, with a node for each of its replicas.
        others: The remaining containers by kind, such as ``monitor``, ``etcd`` or ``job``.
    """

    nodes: dict[Container, list[DraftNode]] = field(default_factory=dict)
    others: dict[str, list[Container]] = field(default_factory=dict)

    @property
    def primary(self) -> Container:
        """The container that starts as the primary: the first with that role, or else the first container."""
        primaries = (container for container, nodes in self.nodes.items() if nodes[0].role == "primary")
        return next(primaries, next(iter(self.nodes)))


class ContainerReader(Protocol):
    """Recognises and reads one system's containers. A plugin lists it under ``containers`` by the system's name."""

    @property
    def starts(self) -> str:
        """A regular expression for the commands that start a server of this system."""
        ...

    def role(self, container: Container, project: Sequence[Container]) -> ContainerRole | None:
        """Return a container's role, assuming that it is a server, or None if nothing points to this system."""
        ...

    def read(self, cluster: ContainerCluster, draft: Draft) -> None:
        """Put the settings of the cluster's containers into the draft, and report those that cannot be determined."""
        ...


CONTAINER_READERS: Final[Registry[ContainerReader]] = Registry("containers", ContainerReader)
