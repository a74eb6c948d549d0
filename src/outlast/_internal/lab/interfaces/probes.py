"""Capabilities that let a cluster probe its own nodes, for observation, health checks and fault verification."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol, runtime_checkable

from outlast._internal.base.clock import now_ns
from outlast._internal.lab.interfaces.base import ClusterView, NodeView, Role
from outlast._internal.results.history.history import NodeObservation


class ObservationSink(Protocol):
    """Receives the results of probing a node during a run, and sets the pace of the probes."""

    def note(self, seen: NodeObservation) -> None:
        """Record a node's state."""
        ...

    def note_lag(
        self, standby: str, state: str, lag_s: float, lag_bytes: int | None, durability: str = ""
    ) -> None:
        """Record how far a standby is behind the node that it replicates from."""
        ...

    def note_latency(self, probe_s: float) -> None:
        """Record how long a node took to answer. Slow answers are a sign of an overloaded machine."""
        ...

    async def pause(self, *, may_slow_down: bool = False) -> None:
        """Wait until the next probe is due.

        Args:
            may_slow_down: Whether the interval may grow while nothing changes.
        """
        ...


@runtime_checkable
class Observable(Protocol):
    """A cluster that probes its own nodes during a run. If a cluster cannot, Outlast polls its ``view``."""

    async def observe(self, node: str, sink: ObservationSink) -> None:
        """Report a node's state until cancelled. A node that does not answer is reported without a role."""
        ...


@runtime_checkable
class ConfirmsHealth(Protocol):
    """A cluster that can test that replication works. For other clusters, ``ClusterView.ready`` alone means healthy."""

    async def replication_trouble(self, view: ClusterView, without: Collection[str]) -> str:
        """Describe a node that is not receiving the primary's current writes, or return "" if all nodes are.

        Args:
            without: The nodes to ignore.
        """
        ...


@runtime_checkable
class ReportsClock(Protocol):
    """A cluster whose servers report their wall clock, so that Outlast can verify that a clock fault took effect."""

    async def wall_clock_s(self, node: str) -> float:
        """Return the time of a node's server, in seconds since the epoch. Raises HostError."""
        ...


def observation_of(view: NodeView, durability: str, *, synced: bool) -> NodeObservation:
    """Convert a node's view to an observation with the current time.

    Args:
        durability: The commit mode, such as "sync" or "async". It is recorded only if the node is the primary.
        synced: Whether the node runs with fsync enabled.
    """
    if not view.healthy:
        return NodeObservation(now_ns(), view.name, "node", "", 0, 0, view.state)
    role, waits = ("primary", durability) if view.role is Role.PRIMARY else ("standby", "")
    return NodeObservation(
        now_ns(), view.name, "node", role, view.timeline or 0, view.lsn or 0, view.state, waits, synced=synced
    )


def leadership_trouble(nodes: Sequence[NodeView], primary: str | None) -> str:
    """Describe the problem if no node or several nodes accept writes. Return "" if exactly one does."""
    if primary is None:
        return "no node accepts writes"
    primaries = [node.name for node in nodes if node.role is Role.PRIMARY]
    return f"several nodes accept writes: {', '.join(primaries)}" if len(primaries) > 1 else ""
