"""Defines and looks up runtimes. A runtime creates labs from network namespaces or containers.

Code outside ``hosts`` uses this module to work with a lab without knowing which runtime created it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Protocol

from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.registry import Registry
from outlast._internal.lab.hosts.agent.host import AgentHost
from outlast._internal.lab.hosts.agent.lab import saved_lab
from outlast._internal.lab.hosts.base import Ability, Host, Lab

if TYPE_CHECKING:
    from outlast._internal.lab.interfaces.system import System

NETNS: Final = "netns"
DOCKER: Final = "docker"
RUNTIMES: Final = (NETNS, DOCKER)


@dataclass(frozen=True, slots=True)
class LabPlan:
    """The description from which a runtime creates a lab.

    Attributes:
        hosts: The address of each initial host, for runtimes that need the addresses when they create the lab.
        network: The name of the Docker network. The default, "outlast", gets the lab's name appended.
        disks_for: The hosts that get their own disk.
        clocks_for: The hosts that get their own wall clock.
        shared: Subdirectories of the lab's directory that every host may write to.
        ports: For each host, the ports that are published at a fixed number, as {host's port: machine's port}.
        image: The container image. If None, containers use this machine's files.
        container_names: The container name of each host. The default is the host's name.
    """

    subnet: str
    hosts: Mapping[str, str] = field(default_factory=dict)
    network: str = "outlast"
    disks_for: Sequence[str] = ()
    clocks_for: Sequence[str] = ()
    shared: Sequence[str] = ()
    volumes: Sequence[str] = ()
    """Shared directories that each have their own disk. Only namespace labs create them."""
    visible: Sequence[str] = ()
    """Directories of this machine that stay readable in a namespace lab, even under a private mount such as /tmp."""
    ports: Mapping[str, Mapping[int, int]] = field(default_factory=dict)
    image: str | None = None
    container_names: Mapping[str, str] = field(default_factory=dict)


class OwnLab(Lab, Protocol):
    """A lab that Outlast created, and can reopen and destroy. After ``release``, the lab outlives this process.

    Attributes:
        ports_if_free: The names of published ports that fall back to a free port if the requested port is in
            use.
    """

    ports_if_free: frozenset[str]

    @property
    def hosts(self) -> Mapping[str, AgentHost]:
        """All hosts by name, on or off."""
        ...

    @property
    def is_running(self) -> bool:
        """Whether the lab's agent, the process that manages the lab, is running."""
        ...

    @property
    def is_released(self) -> bool:
        """Whether the lab outlives the process that created it."""
        ...

    @property
    def is_orphan(self) -> bool:
        """Whether the lab has stopped and ``release`` was never called, as when the process that created it dies."""
        ...

    async def leftovers(self) -> list[str]:
        """Return the resources, other than processes and files, that remain after the lab was destroyed."""
        ...

    async def release(self) -> None:
        """Let the lab outlive this process. It then runs until it is destroyed."""
        ...


class Runtime(Protocol):
    """Creates and opens labs, for example with namespaces or containers."""

    def lacks(self, ability: Ability) -> str | None:
        """Return why hosts lack an ability on this machine, or None if they have it."""
        ...

    async def create(self, folder: Path, plan: LabPlan) -> OwnLab:
        """Create a lab in ``folder``, which must not exist.

        The lab stops when this process exits, unless ``release`` has been called.

        Raises:
            UnavailableError: This machine or user cannot run such a lab.
            HostError: The lab did not start.
        """
        ...

    def open(self, folder: Path) -> OwnLab:
        """Open an existing lab, which may have stopped. Raises HostError if it cannot be opened."""
        ...

    def remains(self, folder: Path) -> OwnLab:
        """Return a handle that can destroy a lab, using only its directory. The lab need not be running."""
        ...


class AdoptsClusters(Runtime, Protocol):
    """A runtime whose "labs" are only records of existing clusters that the user runs.

    In the spec of such a cluster, the ``system`` field holds this runtime's name. A plugin registers the runtime
    under ``adopters`` instead of ``runtimes``, so that it is not offered for new labs.
    """

    def require(self, lab: Lab, act: str) -> None:
        """Raise UnavailableError unless the user has allowed the action ``act`` on the cluster."""
        ...

    def system(self) -> System[Any]:
        """Return the system that builds a cluster object from one of this runtime's labs."""
        ...


_RUNTIMES: Final[Registry[Runtime]] = Registry("runtimes", Runtime)
_ADOPTERS: Final[Registry[AdoptsClusters]] = Registry("adopters", AdoptsClusters)


def runtime(name: str) -> Runtime:
    return adopter(name) or _RUNTIMES[name]


def adopter(name: str) -> AdoptsClusters | None:
    """Return the named runtime if it represents existing clusters (see ``AdoptsClusters``), else None."""
    return None if name in _RUNTIMES else _ADOPTERS.get(name)


def open_lab(folder: Path) -> OwnLab:
    """Open the lab in ``folder`` with the runtime that created it.

    Raises HostError if there is no lab or it cannot be opened. The lab may have stopped.
    """
    return runtime(saved_lab(folder)["runtime"]).open(folder)


def remains(folder: Path) -> OwnLab:
    """Return a handle that can destroy the lab in ``folder``, whatever state the lab is in."""
    try:
        made_by = saved_lab(folder)["runtime"]
    except HostError:
        made_by = NETNS
    return runtime(made_by).remains(folder)


def host_here(folder: Path, address: str) -> Host:
    """Return the host on which this process is running, given that host's directory and address.

    Outlast's programs that run inside a host use this to start other programs there.
    """
    return AgentHost(folder.parent.parent, folder.name, address)


def no_containers() -> str | None:
    """Return the reason why the Docker runtime cannot be used here, or None if it can."""
    from outlast._internal.lab.hosts.docker.daemon import require_daemon

    try:
        require_daemon()
    except UnavailableError as error:
        return error.message
    return None


def image_files(image: str) -> tuple[Path, ...]:
    """Return the paths of a container image's programs and PostgreSQL libraries. Raises UnavailableError."""
    from outlast._internal.lab.hosts.docker import contents, daemon

    daemon.require_local()
    return contents.files(image)


def image_output(image: str, *argv: str) -> str:
    """Run a command in a container image and return its output, which is cached. Raises UnavailableError."""
    from outlast._internal.lab.hosts.docker import contents

    return contents.output(image, *argv)
