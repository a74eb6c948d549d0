"""``ContainerReader``: what a cluster manager's plugin knows about its containers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, Protocol

from outlast.config.importers.base import At
from outlast.plugins.compose.importer.container import Container
from outlast.plugins.postgres.importers.draft import Draft, DraftNode
from outlast.registry import Registry

MANAGED: Final = 8
"""The least strength of a container that shows a manager's own program, variables or configuration."""


@dataclass(frozen=True, slots=True)
class ContainerRole:
    """The part that a container plays under one manager.

    Attributes:
        strength: How good the evidence is, on the scale of ``Draft.claim``. The strongest role counts.
        at: Where the evidence is.
        kind: ``node``, or the kind of a service such as ``monitor``.
        cluster: What tells its cluster from others of that manager, or "" if the files do not show it.
        name: The node's name, if that is not the service's.
        excluded: Why it is no part of the lab, if it is not.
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
        """The container that starts as the primary: the first, unless a node has that role."""
        primaries = (container for container, nodes in self.nodes.items() if nodes[0].role == "primary")
        return next(primaries, next(iter(self.nodes)))


class ContainerReader(Protocol):
    """Recognises and reads one system's containers. A plugin lists it under ``containers`` by the system's name."""

    @property
    def starts(self) -> str:
        """A regular expression for the commands that start one of its servers."""
        ...

    def role(self, container: Container, project: Sequence[Container]) -> ContainerRole | None:
        """Return the part that a container plays if it is a server, or None if nothing points to this system."""
        ...

    def read(self, cluster: ContainerCluster, draft: Draft) -> None:
        """Put the settings of the cluster's containers into the draft, and report those that cannot be seen."""
        ...


CONTAINER_READERS: Final[Registry[ContainerReader]] = Registry("containers", ContainerReader)
