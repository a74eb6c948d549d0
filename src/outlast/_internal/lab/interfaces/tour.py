"""What the tour needs from a cluster, besides its faults. Each method raises ClusterError if it fails."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Protocol, runtime_checkable


class Markers(Protocol):
    """The tour's own writes. They are not part of the history, so their loss does not count."""

    async def write(self, primary: str) -> int:
        """Commit a new marker without waiting for a standby, and return it."""
        ...

    async def is_on(self, node: str, marker: int) -> bool:
        """Return whether a node has replayed a marker. A deliberately delayed standby need only have received it."""
        ...

    def clients_paused(self, primary: str) -> AbstractAsyncContextManager[None]:
        """Return a context in which the workload cannot commit."""
        ...

    async def disconnect_lagging(self, primary: str, marker: int, *, only_synchronous: bool = True) -> None:
        """End the connections of the standbys that lack a marker, as their timeout would."""
        ...


@runtime_checkable
class WritesMarkers(Protocol):
    """A cluster that can be toured, under the workload that ``toured_workload`` names."""

    toured_workload: str

    def markers(self) -> Markers: ...


@runtime_checkable
class HasVirtualAddresses(Protocol):
    """A cluster whose hosts pass addresses to each other."""

    async def holders_of(self, address: str) -> Sequence[str]:
        """Return the running hosts that have an address now."""
        ...


@runtime_checkable
class StartsServices(Protocol):
    """A cluster on which a service may stop together with one that it requires."""

    async def start_services(self, host: str) -> None:
        """Start the services that should run on a host."""
        ...


class Runbook(Protocol):
    """What the cluster's manager leaves to an operator. Without a proxy that tracks nodes, none is ever detached."""

    async def rebuild(self, node: str, primary: str) -> None:
        """Make a node a standby of the primary, from a new copy of its data."""
        ...

    def preferred_to(self, node: str) -> Sequence[str]:
        """Return the nodes that the proxy would promote before this one, if they are attached."""
        ...

    async def detached(self, nodes: Collection[str]) -> Sequence[str]:
        """Return those of the nodes that the proxy does not use. Every instance of the proxy must answer."""
        ...

    async def set_attached(self, nodes: Collection[str], on: bool) -> None:
        """Attach nodes to the proxy, or detach nodes that have stopped streaming."""
        ...


@runtime_checkable
class HasRunbook(Protocol):
    """A cluster on which Outlast may act as the operator."""

    def runbook(self) -> Runbook: ...
