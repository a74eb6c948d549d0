"""The capability through which faults and commands work on hosts that Outlast did not set up itself."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Final, Protocol, runtime_checkable

from outlast.hosts.base import Lab

ENTRY_PORT: Final = "entry point/"
"""The prefix of the names under which an entry point's ports are published."""
SHUTDOWN_S: Final = 300.0
"""The longest time to wait for a host's services to stop. The services have timeouts of their own."""


@runtime_checkable
class HasEntryHost(Protocol):
    """Resolves the target ``entry-host``."""

    async def entry_host(self) -> str | None:
        """Return the host that has the address to which clients connect first, or None if none has it."""
        ...


@runtime_checkable
class HasSealedHosts(HasEntryHost, Protocol):
    """Each host has its own root, process ids and service manager, and may run several programs."""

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
        """Return the root directory of a host's only file system. Do not follow symbolic links below it."""
        ...

    async def host_pids(self, node: str, pids: Collection[int]) -> list[int]:
        """Translate pids that a node's server reports into those that ``Host.signal`` takes."""
        ...

    async def dcs_leader(self) -> str | None:
        """Return the host that leads the DCS. Raises ClusterError if no member answers."""
        ...

    async def stop_services(self, host: str, timeout_s: float, *, keeps_dcs: bool = False) -> None:
        """Stop a host's services as a shutdown does. Raises ClusterError."""
        ...

    async def start_services(self, host: str) -> None:
        """Start all enabled services, including those that the cluster itself has stopped."""
        ...

    async def _before_fault(self, targets: Collection[str]) -> None:
        """Note the services that must run again if one of these hosts boots."""
        ...

    async def before_healing(
        self, fault: str, targets: Collection[str], params: Mapping[str, object]
    ) -> None:
        """Make the next ``start_node`` start only the services that this fault stopped."""
        ...


def entry_ports(lab: Lab) -> list[int]:
    """Return the ports of 127.0.0.1 that lead to the cluster's own entry point, if it has one."""
    return [published.port for name, published in lab.published.items() if name.startswith(ENTRY_PORT)]
