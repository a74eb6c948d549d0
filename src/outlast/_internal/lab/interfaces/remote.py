"""Optional interfaces for clusters that run outside a lab, such as on the user's machines or under Kubernetes."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Protocol, runtime_checkable

from outlast._internal.base.errors import AbortedError
from outlast._internal.results.history.history import LogExcerpt

SESSION_RATE_PER_S: Final = 5.0
"""The default cap on the operations per second of a pinned session: a client that stays connected to one node."""
SESSION_QUERY_TIMEOUT_S: Final = 60.0
"""The query timeout, in seconds, of a session that stays connected to one node.

The timeout is long so that the session survives a stalled commit. If the session were dropped, the node might
refuse a new connection.
"""


@runtime_checkable
class PinsSessions(Protocol):
    """A cluster on which most SQL workloads also get "pinned" sessions: one long-lived session on each node.

    After the clients' shared address has moved to a new primary, only these sessions can reveal that the old
    primary still accepts commits. A drill turns them off with ``pinned: off``.
    """

    @property
    def pins_sessions(self) -> bool:
        """Whether pinned sessions are enabled for this cluster."""
        ...


@dataclass(frozen=True, slots=True)
class CollectedLogs:
    """The events and notes that a cluster contributes to a run, in addition to its log files.

    Attributes:
        events: Events about the nodes, such as reboots, in time order. The ``log`` field of an event holds its
            type and reason.
        notes: Caveats for the report, such as a log that could not be read.
        system: The name of the system whose rules are used to find the cause of a failure in these logs, or "".
    """

    events: tuple[LogExcerpt, ...] = ()
    notes: tuple[str, ...] = ()
    system: str = ""


@runtime_checkable
class CollectsLogs(Protocol):
    """A cluster that copies its nodes' remote logs to the local files that ``HasLogs.log_files`` returns."""

    async def collect_logs(self, since_ns: int) -> CollectedLogs:
        """Return the events since the monotonic time ``since_ns``.

        The call has a timeout. A failure is reported in the result's ``notes`` and is not raised.
        """
        ...


@runtime_checkable
class IsRelayed(Protocol):
    """A cluster that Outlast reaches through its own TCP forwarder, the "relay".

    A failure of the relay must not be blamed on the cluster.
    """

    def route_trouble(self, since_ns: int) -> str:
        """Describe how the relay has failed since a monotonic time, or return "" if it has not."""
        ...


def require_sound_route(cluster: object, since_ns: int) -> None:
    """Raise AbortedError if the relay (Outlast's TCP forwarder to the cluster) has failed since ``since_ns``.

    Such a failure invalidates the run's measurements.
    """
    if isinstance(cluster, IsRelayed) and (trouble := cluster.route_trouble(since_ns)):
        raise AbortedError(f"aborted: {trouble}")
