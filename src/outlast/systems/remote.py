"""Capabilities of a cluster whose nodes an orchestrator replaces, and whose clients reach it through one address."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Protocol, runtime_checkable

from outlast.errors import AbortedError
from outlast.history.history import Said

SESSION_RATE_PER_S: Final = 5.0
"""Of a session that a cluster pins to a node by default."""
SESSION_QUERY_TIMEOUT_S: Final = 60.0
"""A pinned session outwaits a stalled commit, because the node may refuse new connections by then."""


@runtime_checkable
class PinsSessions(Protocol):
    """Gives every load one long-lived session on each node, unless the drill says ``pinned: off``.

    When the shared address has moved on, only these sessions show that the old primary still commits.
    """

    @property
    def pins_sessions(self) -> bool:
        """Whether it does."""
        ...


@dataclass(frozen=True, slots=True)
class CollectedLogs:
    """What a cluster adds to a run beside its log files.

    Attributes:
        events: What the orchestrator reported about the nodes, in time order. ``log`` holds the type and the reason.
        notes: What a reader of the report must know, such as a log that could not be read.
        system: The system whose log rules fit the logs, or "".
    """

    events: tuple[Said, ...] = ()
    notes: tuple[str, ...] = ()
    system: str = ""


@runtime_checkable
class CollectsLogs(Protocol):
    """Copies its nodes' logs from elsewhere into the files of ``HasLogs``. Reports show them."""

    async def collect_logs(self, since_ns: int) -> CollectedLogs:
        """Return the events since a monotonic time. It is bounded in time, and what fails becomes a note."""
        ...


@runtime_checkable
class IsRelayed(Protocol):
    """Is reached through something of Outlast's own, whose failures are not the cluster's."""

    def route_trouble(self, since_ns: int) -> str:
        """Return how that has failed since a monotonic time, or ""."""
        ...


def require_sound_route(cluster: object, since_ns: int) -> None:
    """Raise AbortedError if what was measured since a monotonic time may show Outlast's relay and not the cluster."""
    if isinstance(cluster, IsRelayed) and (trouble := cluster.route_trouble(since_ns)):
        raise AbortedError(f"aborted: {trouble}")
