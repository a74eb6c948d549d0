"""Capabilities of a cluster whose nodes an orchestrator replaces, and whose clients reach it through one address."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Protocol, runtime_checkable

from outlast.errors import AbortedError
from outlast.history.history import Said

SESSION_RATE_PER_S: Final = 5.0
"""The default rate of operations for a session that a cluster pins to a node."""
SESSION_QUERY_TIMEOUT_S: Final = 60.0
"""The query timeout of a session that is pinned to a node, in seconds.

It is long so that the session outlasts a stalled commit, because the node may refuse a new connection by then.
"""


@runtime_checkable
class PinsSessions(Protocol):
    """A cluster that adds a long-lived session on each node to every workload, unless a drill sets ``pinned: off``.

    After the shared address has moved to a new primary, only these sessions can reveal that the old primary still
    accepts commits.
    """

    @property
    def pins_sessions(self) -> bool:
        """Whether pinned sessions are enabled for this cluster."""
        ...


@dataclass(frozen=True, slots=True)
class CollectedLogs:
    """The orchestrator events and notes that a cluster contributes to a run, in addition to its log files.

    Attributes:
        events: The orchestrator's events about the nodes, in time order. The ``log`` field of an event holds its
            type and reason.
        notes: Caveats for the report, such as a log that could not be read.
        system: The name of the system whose log rules apply to the logs, or "".
    """

    events: tuple[Said, ...] = ()
    notes: tuple[str, ...] = ()
    system: str = ""


@runtime_checkable
class CollectsLogs(Protocol):
    """A cluster that copies its nodes' remote logs to the local files that ``HasLogs.log_files`` returns."""

    async def collect_logs(self, since_ns: int) -> CollectedLogs:
        """Return the events since a monotonic time. The call has a timeout, and reports any failure as a note."""
        ...


@runtime_checkable
class IsRelayed(Protocol):
    """A cluster that is reached through a relay that Outlast runs. A relay failure is not a cluster failure."""

    def route_trouble(self, since_ns: int) -> str:
        """Describe how the relay has failed since a monotonic time, or return "" if it has not."""
        ...


def require_sound_route(cluster: object, since_ns: int) -> None:
    """Raise AbortedError if Outlast's relay has failed since a monotonic time, which invalidates the measurements."""
    if isinstance(cluster, IsRelayed) and (trouble := cluster.route_trouble(since_ns)):
        raise AbortedError(f"aborted: {trouble}")
