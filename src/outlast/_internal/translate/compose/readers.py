"""``ContainerReader``: the protocol through which a cluster manager's plugin recognises and reads its containers."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final, Protocol

from outlast._internal.base.registry import Registry
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.roles import ContainerRecogniser
from outlast._internal.translate.draft import Draft, DraftNode


@dataclass(slots=True)
class ContainerCluster:
    """The containers of the cluster that is imported.

    Attributes:
        nodes: The lab nodes for each database container. There are several if Compose scales the service.
        others: The containers that are not database nodes, by kind, such as ``monitor``, ``etcd`` or ``job``.
    """

    nodes: dict[Container, list[DraftNode]] = field(default_factory=dict)
    others: dict[str, list[Container]] = field(default_factory=dict)

    @property
    def primary(self) -> Container:
        """The container that starts as the primary: the first with that role, or else the first container."""
        primaries = (container for container, nodes in self.nodes.items() if nodes[0].role == "primary")
        return next(primaries, next(iter(self.nodes)))


class ContainerReader(ContainerRecogniser, Protocol):
    """Recognises and reads the Compose containers of one cluster manager.

    A plugin registers its reader under ``containers``, keyed by the name of the manager's system.
    """

    def read(self, cluster: ContainerCluster, draft: Draft) -> None:
        """Import the containers' settings into ``draft``, the cluster description that is being built.

        Also report the settings that cannot be determined.
        """
        ...


CONTAINER_READERS: Final[Registry[ContainerReader]] = Registry("containers", ContainerReader)
