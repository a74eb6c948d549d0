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
    """What a lab is to be.

    hosts: those that will be added at once, by name, with their addresses: a runtime may start them early. network: its
    name, where a runtime's networks have names. disks_for, clocks_for: hosts that get a disk, a wall clock
    of their own. shared: folders below the lab's that every host may write to; any other is its own alone. ports: by
    host, at which port of the machine each of its own is to be published: a runtime may have to know that early.
    image: what containers start from, None for this machine's files. container_names: by host, if not its own.
    """

    subnet: str
    hosts: Mapping[str, str] = field(default_factory=dict)
    network: str = "outlast"
    disks_for: Sequence[str] = ()
    clocks_for: Sequence[str] = ()
    shared: Sequence[str] = ()
    volumes: Sequence[str] = ()
    """Folders like those of shared, each on a disk of its own."""
    visible: Sequence[str] = ()
    """Folders of the machine that hosts can read even where they have a place of their own, as below /tmp."""
    ports: Mapping[str, Mapping[int, int]] = field(default_factory=dict)
    image: str | None = None
    container_names: Mapping[str, str] = field(default_factory=dict)


class OwnLab(Lab, Protocol):
    """A lab that we made: it can be let go, found again and taken apart.

    ports_if_free: names that are published at a free port while the wanted one is in use.
    """

    ports_if_free: frozenset[str]

    @property
    def hosts(self) -> Mapping[str, AgentHost]:
        """All hosts by name, on or off."""
        ...

    @property
    def is_running(self) -> bool:
        """Whether the lab's own agent lives."""
        ...

    @property
    def is_released(self) -> bool:
        """Whether it outlives the tool that made it."""
        ...

    @property
    def is_orphan(self) -> bool:
        """Whether it ended with the tool that made it."""
        ...

    async def leftovers(self) -> list[str]:
        """Return what is left of it outside this machine's processes and files, after it was destroyed."""
        ...

    async def release(self) -> None:
        """Let the lab outlive this process; it stays until it is destroyed."""
        ...


class Runtime(Protocol):
    """One way to make labs."""

    def lacks(self, ability: Ability) -> str | None:
        """Return why hosts can't have something here, None when they can."""
        ...

    async def create(self, folder: Path, plan: LabPlan) -> OwnLab:
        """Make a lab in folder, which must not exist. Until it is released it ends when this process does.

        Raises UnavailableError when this machine or user can't, HostError when it does not start.
        """
        ...

    def open(self, folder: Path) -> OwnLab:
        """Find a lab again. Raises HostError when it does not answer."""
        ...

    def remains(self, folder: Path) -> OwnLab:
        """Return a lab of which nothing but its folder is known, so that it can be destroyed."""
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
