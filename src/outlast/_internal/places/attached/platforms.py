"""The interface for attaching clusters that run on an orchestrator, such as Kubernetes.

Plugins register their implementations under ``platforms``.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from outlast._internal.base.registry import Registry
from outlast._internal.places.attached.api_tls import ApiTls

if TYPE_CHECKING:
    from outlast._internal.base.config.cluster import ClusterSpec
    from outlast._internal.lab.hosts.base import Lab
    from outlast._internal.lab.interfaces.base import Cluster


@dataclass(frozen=True, slots=True)
class PlatformRequest:
    """A user's request to discover a cluster on a platform.

    Attributes:
        name: The name of the lab, if the user gave one.
        options: The platform-specific options that the user gave. The platform rejects unknown ones.
        earlier: Looks up an earlier attachment by lab name. It returns the ``AttachedSpec`` from the cluster file that
            a new attachment would overwrite, or None if there is no such file.
    """

    url: str
    name: str | None = None
    options: Mapping[str, str] = field(default_factory=dict)
    tls: ApiTls = field(default_factory=ApiTls)
    earlier: Callable[[str], Any] = lambda _name: None


class Platform(ABC):
    """Decides how the nodes of a cluster are reached, and how faults are injected into them.

    Attributes:
        name: The key of the platform's section in a cluster file.
        scheme: The prefix of the platform's cluster URLs, such as ``k8s://``.
        spec_type: The subclass of ``AttachedSpec`` for a file that has this section.
    """

    name: str
    scheme: str
    spec_type: type[Any]

    @abstractmethod
    async def discover(self, request: PlatformRequest) -> Any:
        """Inspect the cluster without changing it, and return its description as an instance of ``spec_type``.

        If the cluster already has a cluster file, the user's edits to that file are kept.
        """

    @abstractmethod
    def cluster(self, lab: Lab, spec: ClusterSpec, attached: Any) -> Cluster:
        """Return the ``AttachedCluster`` for ``attached``, an instance of ``spec_type``, without contacting it."""


PLATFORMS = Registry[Platform]("platforms", Platform)


def platform_of(source: str) -> Platform | None:
    """Return the platform whose URL scheme ``source`` starts with, or None."""
    return next((platform for platform in PLATFORMS.values() if source.startswith(platform.scheme)), None)
