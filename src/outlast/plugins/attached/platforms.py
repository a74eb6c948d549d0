"""What a plugin provides for clusters that run on an orchestrator. It lists that under ``platforms``."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Any

from outlast.registry import Registry

if TYPE_CHECKING:
    from outlast.config.cluster import ClusterSpec
    from outlast.hosts.base import Lab
    from outlast.systems.base import Cluster


class Platform(ABC):
    """Decides how the nodes of a cluster are reached, and how faults are injected into them.

    Attributes:
        name: The key of its section in a cluster's file.
        spec_type: The subclass of ``AttachedSpec`` for a file that has this section.
    """

    name: str
    spec_type: type[Any]

    @abstractmethod
    def cluster(self, lab: Lab, spec: ClusterSpec, attached: Any) -> Cluster:
        """Return the ``AttachedCluster`` that a ``spec_type`` describes, without contacting it."""


PLATFORMS = Registry[Platform]("platforms", Platform)
