"""The protocol through which a cluster manager's plugin recognises its containers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from outlast._internal.base.config.importers.base import At
from outlast._internal.base.registry import Registry
from outlast._internal.deployment.compose.container import Container

MANAGED: Final = 8
"""A container whose ``ContainerRole.strength`` is at least this value is taken to run a cluster manager.

It then counts as a cluster even if it is the only node.
"""


@dataclass(frozen=True, slots=True)
class ContainerRole:
    """A container's role under one cluster manager.

    Attributes:
        strength: How good the evidence for this role is (see ``MANAGED``). If several
            managers recognise a container, the role with the highest strength is used.
        at: The location of the evidence.
        kind: ``node``, or the kind of a service such as ``monitor``.
        cluster: A name that distinguishes the container's cluster from others with the same manager, or "" if the
            files give no such name.
        name: The node's name, if it differs from the service's name.
        excluded: Why the container is left out of the lab, or "" if it is included.
    """

    strength: int
    at: At
    kind: str = "node"
    cluster: str = ""
    name: str = ""
    excluded: str = ""


class ContainerRecogniser(Protocol):
    """Recognises the Compose containers of one cluster manager."""

    @property
    def starts(self) -> str:
        """A regular expression for the commands that start a server of this system."""
        ...

    def role(self, container: Container, project: Sequence[Container]) -> ContainerRole | None:
        """Return the role of a container that is assumed to be a server, or None if nothing suggests this manager."""
        ...


CONTAINER_RECOGNISERS: Final[Registry[ContainerRecogniser]] = Registry("containers", ContainerRecogniser)
