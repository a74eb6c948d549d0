"""The log lines and events that a run keeps for its reports, on the run's time axis."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast.history.documents import Documented
from outlast.history.history import JSON

CLUSTER_LOGS: Final = "logs"
"""Their key among the notes of a run."""
LOG_RULES: Final = "log_rules"
"""The note that names the system whose log rules apply, where that is not the run's own."""
_RULE_SETTINGS: Final = "rule_settings"
"""The note with the settings that those rules ask about, where the cluster file does not hold them."""


@dataclass(frozen=True, slots=True)
class RunLogEntry(Documented):
    """A log line or an event, with its repeats.

    Attributes:
        at_s: Seconds since the load began.
        source: The name of the log, or the type and reason of the event.
        times: How many lines that differ only in figures it stands for.
    """

    at_s: float
    node: str
    source: str
    text: str
    times: int = 1

    @property
    def counted_text(self) -> str:
        """Its text, and how often it came."""
        return self.text if self.times == 1 else f"{self.text} ({self.times} times)"


@dataclass(frozen=True, slots=True)
class ClusterLogs(Documented):
    """What the nodes logged and their orchestrator reported. notes: what is missing, and how the clients connected."""

    lines: tuple[RunLogEntry, ...] = ()
    events: tuple[RunLogEntry, ...] = ()
    notes: tuple[str, ...] = ()

    @property
    def nodes(self) -> list[str]:
        """The nodes that have lines."""
        return sorted({line.node for line in self.lines})


def stored_logs(notes: Mapping[str, JSON]) -> ClusterLogs | None:
    """Return the logs in a run's notes; None for a run that has none."""
    stored = notes.get(CLUSTER_LOGS)
    return ClusterLogs.from_document(stored) if isinstance(stored, dict) else None
