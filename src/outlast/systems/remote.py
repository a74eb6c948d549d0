"""Capabilities of a cluster whose nodes an orchestrator replaces, and whose clients reach it through one address."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Protocol, runtime_checkable

from outlast.errors import AbortedError
from outlast.history.history import Said

SESSION_RATE_PER_S: Final = 5.0
"""The default rate of operations for a session that a cluster pins to a node."""
SESSION_QUERY_TIMEOUT_S: Final = 60.0
"""A pinned session waits out a stalled commit, because the node may refuse a new connection by then."""


@runtime_checkable
class PinsSessions(Protocol):
    """Adds a long-lived session on each node to every workload, unless the drill sets ``pinned: off``.

    Once the shared address points to a new primary, only these sessions can reveal that the old primary still
    commits.
    """

    @property
    def pins_sessions(self) -> bool:
        """Whether pinned sessions are enabled for this cluster."""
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
        """Return the events since a monotonic time. The call has a timeout, and reports any failure as a note."""
        ...


@runtime_checkable
class IsRelayed(Protocol):
    """Is reached through a relay that Outlast runs. A failure of the relay is not a failure of the cluster."""

    def route_trouble(self, since_ns: int) -> str:
        """Describe how the relay has failed since a monotonic time, or return "" if it has not."""
        ...


def require_sound_route(cluster: object, since_ns: int) -> None:
    """Raise AbortedError if Outlast's relay has failed since a monotonic time, which invalidates the measurements."""
    if isinstance(cluster, IsRelayed) and (trouble := cluster.route_trouble(since_ns)):
        raise AbortedError(f"aborted: {trouble}")
