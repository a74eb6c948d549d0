"""What labs can be made of, by name, and labs found again. Nothing outside ``hosts`` knows more of a runtime."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Protocol

from outlast.errors import HostError, UnavailableError
from outlast.hosts.agent.host import AgentHost
from outlast.hosts.agent.lab import saved_lab
from outlast.hosts.base import Ability, Host, Lab
from outlast.moved import moved_names
from outlast.registry import Registry

if TYPE_CHECKING:
    from outlast.systems.system import System

NETNS: Final = "netns"
DOCKER: Final = "docker"
RUNTIMES: Final = (NETNS, DOCKER)


@dataclass(frozen=True, slots=True)
class LabPlan:
    """The description from which a runtime creates a lab.

    ``hosts`` and ``ports`` give the initial addresses and published ports, which a runtime may need early. The hosts
    in ``disks_for`` and ``clocks_for`` get their own disk or wall clock. Every host may write to the ``shared``
    directories. ``network``, ``container_names`` and ``image`` apply to containers, which by default have their
    host's name and this machine's files.
    """

    subnet: str
    hosts: Mapping[str, str] = field(default_factory=dict)
    network: str = "outlast"
    disks_for: Sequence[str] = ()
    clocks_for: Sequence[str] = ()
    shared: Sequence[str] = ()
    volumes: Sequence[str] = ()
    """Shared directories that each have their own disk."""
    visible: Sequence[str] = ()
    """Directories of this machine that hosts can read even below a private mount such as /tmp."""
    ports: Mapping[str, Mapping[int, int]] = field(default_factory=dict)
    image: str | None = None
    container_names: Mapping[str, str] = field(default_factory=dict)


class OwnLab(Lab, Protocol):
    """A lab that Outlast created, and can release, reopen and destroy.

    The names in ``ports_if_free`` are published on a free port if the requested one is in use.
    """

    ports_if_free: frozenset[str]

    @property
    def hosts(self) -> Mapping[str, AgentHost]:
        """All hosts by name, on or off."""
        ...

    @property
    def is_running(self) -> bool:
        """Whether the lab's agent is running."""
        ...

    @property
    def is_released(self) -> bool:
        """Whether it outlives the process that created it."""
        ...

    @property
    def is_orphan(self) -> bool:
        """Whether it ended with the process that created it."""
        ...

    async def leftovers(self) -> list[str]:
        """Return the resources, other than processes and files, that remain after it was destroyed."""
        ...

    async def release(self) -> None:
        """Let the lab outlive this process; it stays until it is destroyed."""
        ...


class Runtime(Protocol):
    """Creates and opens labs, for example with namespaces or containers."""

    def lacks(self, ability: Ability) -> str | None:
        """Return why hosts lack an ability on this machine, or None if they have it."""
        ...

    async def create(self, folder: Path, plan: LabPlan) -> OwnLab:
        """Make a lab in folder, which must not exist. Until it is released it ends when this process does.

        Raises UnavailableError when this machine or user can't, HostError when it does not start.
        """
        ...

    def open(self, folder: Path) -> OwnLab:
        """Open an existing lab. Raises HostError if it does not answer."""
        ...

    def remains(self, folder: Path) -> OwnLab:
        """Return a lab from its directory alone, so that it can be destroyed."""
        ...


class AdoptsClusters(Runtime, Protocol):
    """A runtime whose labs are records of clusters that the user runs. Their specs name it as their system.

    A plugin lists it under ``adopters``, so that it is not offered for new labs.
    """

    def require(self, lab: Lab, act: str) -> None:
        """Raise UnavailableError unless the user has allowed an act on the cluster."""
        ...

    def system(self) -> System[Any]:
        """Return the system that turns one of its labs into a cluster."""
        ...


_RUNTIMES: Final[Registry[Runtime]] = Registry("runtimes", Runtime)
_ADOPTERS: Final[Registry[AdoptsClusters]] = Registry("adopters", AdoptsClusters)


def runtime(name: str) -> Runtime:
    """Return a runtime by its name."""
    return adopter(name) or _RUNTIMES[name]


def adopter(name: str) -> AdoptsClusters | None:
    """Return the runtime of that name if it adopts the user's clusters, else None."""
    return None if name in _RUNTIMES else _ADOPTERS.get(name)


def open_lab(folder: Path) -> OwnLab:
    """Find the lab in folder again, whatever made it. Raises HostError when there is none or it does not answer."""
    return runtime(saved_lab(folder)["runtime"]).open(folder)


def remains(folder: Path) -> OwnLab:
    """Return the lab in folder, whatever state it is in, so that it can be destroyed."""
    try:
        made_by = saved_lab(folder)["runtime"]
    except HostError:
        made_by = NETNS
    return runtime(made_by).remains(folder)


def host_here(folder: Path, address: str) -> Host:
    """Return the host on which this process runs, by its folder, for programs of ours that start others there."""
    return AgentHost(folder.parent.parent, folder.name, address)


def no_containers() -> str | None:
    """Return why labs cannot be made of containers here, None when they can."""
    from outlast.hosts.docker.daemon import require_daemon

    try:
        require_daemon()
    except UnavailableError as error:
        return error.message
    return None


def image_files(image: str) -> tuple[Path, ...]:
    """Return the programs of a container image and its PostgreSQL's libraries. Raises UnavailableError."""
    from outlast.hosts.docker import contents, daemon

    daemon.require_local()
    return contents.files(image)


def image_output(image: str, *argv: str) -> str:
    """Return what a command prints in a container image; cached. Raises UnavailableError."""
    from outlast.hosts.docker import contents

    return contents.output(image, *argv)


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)
