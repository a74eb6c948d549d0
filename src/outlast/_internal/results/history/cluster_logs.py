"""The cluster's log lines and events that a run stores for its reports, timed from the start of the workload."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import JSON, Documented

CLUSTER_LOGS: Final = "logs"
"""The key under which a run's ``notes`` (its free-form metadata) store the log lines and events."""
LOG_RULES: Final = "log_rules"
"""The key in a run's ``notes`` that names the system whose patterns interpret the log lines.

Without this key, the patterns of the run's own system apply.
"""


@dataclass(frozen=True, slots=True)
class RunLogEntry(Documented):
    """A log line or an event, merged with its repeats.

    Attributes:
        at_s: Seconds since the workload started.
        source: The name of the log, or the type and reason of the event.
        times: How many lines this entry represents. They differ only in their numbers.
    """

    at_s: float
    node: str
    source: str
    text: str
    times: int = 1

    @property
    def counted_text(self) -> str:
        """The text, followed by the number of occurrences if it was repeated."""
        return self.text if self.times == 1 else f"{self.text} ({self.times} times)"


@dataclass(frozen=True, slots=True)
class ClusterLogs(Documented):
    """The nodes' log lines, and the events that their orchestrator, such as Kubernetes, reported.

    Attributes:
        notes: Remarks for the reader of the report, on missing logs or events and on how the clients connected.
    """

    lines: tuple[RunLogEntry, ...] = ()
    events: tuple[RunLogEntry, ...] = ()
    notes: tuple[str, ...] = ()

    @property
    def nodes(self) -> list[str]:
        """The names of the nodes that have log lines, sorted."""
        return sorted({line.node for line in self.lines})


def stored_logs(notes: Mapping[str, JSON]) -> ClusterLogs | None:
    """Return the logs in a run's notes; None for a run that has none."""
    stored = notes.get(CLUSTER_LOGS)
    return ClusterLogs.from_document(stored) if isinstance(stored, dict) else None
