"""What became of the new connections that a run opened through its route."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from outlast.checkers.availability._connections import NEW_CONNECTIONS, usual_error
from outlast.history.documents import Documented
from outlast.history.history import History

_LIBPQ_HINT: Final = re.compile(r" (Is the server running|This probably means).*")
_LIBPQ_PREFIX: Final = re.compile(r"^connection to server .*? failed: ")


@dataclass(frozen=True, slots=True)
class ConnectionCounts(Documented):
    """The probe's attempts.

    Attributes:
        refused: Those whose login or write returned an error.
        unanswered: Those that were abandoned while they waited.
        error: The most frequent reason for a refusal.
    """

    attempts: int
    refused: int
    unanswered: int
    error: str | None

    @classmethod
    def of(cls, history: History) -> ConnectionCounts | None:
        """Return the counts of a run; None if it had no probe."""
        attempts = history.connections
        refused = [attempt for attempt in attempts if attempt.outcome == "refused"]
        unanswered = sum(attempt.outcome == "unanswered" for attempt in attempts)
        error = _LIBPQ_PREFIX.sub("", _LIBPQ_HINT.sub("", usual_error(refused)))
        return cls(len(attempts), len(refused), unanswered, error or None) if attempts else None


def is_about_connections(check: Mapping[str, Any]) -> bool:
    """Return whether a check in a run's JSON has the downtime of new connections as its value."""
    return any(piece["details"].get(NEW_CONNECTIONS) for piece in check.get("evidence", ())[:1])


def downtime_s(report: Mapping[str, Any]) -> float | None:
    """Return the downtime in a run's JSON that was held to the limit: the workload's, or that of new connections."""
    key = "connect_outage_s" if any(map(is_about_connections, report["checks"])) else "outage_s"
    seconds: float | None = report.get(key)
    return seconds
