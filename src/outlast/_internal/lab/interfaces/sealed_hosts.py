"""Interfaces of clusters on "sealed" hosts: sandboxed lab hosts that run the user's deployment files.

Outlast does not start the programs on such a host; the host's service manager does. Faults and commands therefore
control the programs through these methods.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Final, Protocol, runtime_checkable

from outlast._internal.lab.hosts.base import Lab

ENTRY_PORT: Final = "entry point/"
"""The name prefix of the ports on this machine that forward to the address to which clients first connect."""
SHUTDOWN_S: Final = 300.0
"""The longest wait for a host's services to stop, in seconds.

Each service has its own stop timeout. This limit is generous, so that those timeouts normally expire first.
"""


@runtime_checkable
class HasEntryHost(Protocol):
    """A cluster that supports the fault target ``entry-host``: the host to which clients first connect."""

    async def entry_host(self) -> str | None:
        """Return the host that holds the address to which clients first connect, or None if no host holds it."""
        ...


@runtime_checkable
class KeepsDisksInMemory(Protocol):
    """A cluster whose hosts' files take up this machine's memory, which limits how many labs can run at once."""

    async def release_blank_space(self) -> None:
        """Free the memory of files' unwritten parts. Call this only while the cluster is healthy and idle."""
        ...

    async def limit_free_space(self, host: str, free_bytes: int | None) -> None:
        """Shrink a host's disk until at most this much is free. None restores its size. Raises HostError."""
        ...


@runtime_checkable
class HasSealedHosts(HasEntryHost, Protocol):
    """A cluster whose hosts each have their own root file system, PID namespace and service manager.

    A host may run several programs.
    """

    def services(self, host: str) -> Collection[str]:
        """Return the programs that a host's service manager starts."""
        ...

    def has_manager(self, host: str) -> bool:
        """Return whether one of a host's services is a cluster manager."""
        ...

    def dcs_program(self) -> str:
        """Return the name of the service that is the DCS, or "" if there is none."""
        ...

    def command_names(self, program: str) -> Sequence[str]:
        """Return the names that a program may have in the process list."""
        ...

    def root_of(self, host: str) -> Path:
        """Return the directory that is the root of a host's file system. Callers must not follow symlinks below it."""
        ...

    async def host_pids(self, node: str, pids: Collection[int]) -> list[int]:
        """Translate the pids that a node's server reports into the pids that ``Host.signal`` expects."""
        ...

    async def dcs_leader(self) -> str | None:
        """Return the host that leads the DCS. Raises ClusterError if no member answers."""
        ...

    async def stop_services(self, host: str, timeout_s: float, *, keeps_dcs: bool = False) -> None:
        """Stop a host's services cleanly, except for the DCS if ``keeps_dcs`` is set. Raises ClusterError."""
        ...

    async def start_services(self, host: str) -> None:
        """Start all enabled services, including those that the cluster itself has stopped."""
        ...

    async def note_running_services(self, targets: Collection[str]) -> None:
        """Record which services must be started again if the coming fault reboots one of the ``targets``.

        The hosts also learn that a fault is coming, so that no timer fires at a lucky moment.
        """
        ...

    async def before_healing(
        self, fault: str, targets: Collection[str], params: Mapping[str, object]
    ) -> None:
        """Make the next ``start_node`` start only the services that this fault stopped."""
        ...


def entry_ports(lab: Lab) -> list[int]:
    """Return the ports on 127.0.0.1 that forward to the cluster's entry point, or [] if it has no entry point."""
    return [published.port for name, published in lab.published.items() if name.startswith(ENTRY_PORT)]
