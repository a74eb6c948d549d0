"""Summarises the outcomes of the probe that opens new connections through a run's route."""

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
    """Counts of the connection probe's attempts.

    Attributes:
        refused: The number of attempts whose login or write returned an error.
        unanswered: The number of attempts that were abandoned while they waited for a response.
        error: The most frequent error among the refused attempts.
    """

    attempts: int
    refused: int
    unanswered: int
    error: str | None

    @classmethod
    def of(cls, history: History) -> ConnectionCounts | None:
        """Return the counts for a run, or None if it had no connection probe."""
        attempts = history.connections
        refused = [attempt for attempt in attempts if attempt.outcome == "refused"]
        unanswered = sum(attempt.outcome == "unanswered" for attempt in attempts)
        error = _LIBPQ_PREFIX.sub("", _LIBPQ_HINT.sub("", usual_error(refused)))
        return cls(len(attempts), len(refused), unanswered, error or None) if attempts else None


def is_about_connections(check: Mapping[str, Any]) -> bool:
    """Return whether the value of a check in a run's JSON is the downtime of new connections."""
    return any(piece["details"].get(NEW_CONNECTIONS) for piece in check.get("evidence", ())[:1])


def downtime_s(report: Mapping[str, Any]) -> float | None:
    """Return the downtime that was checked against the limit, from a run's JSON.

    This is the downtime of new connections if the check used that, and otherwise the downtime of the
    workload.
    """
    key = "connect_outage_s" if any(map(is_about_connections, report["checks"])) else "outage_s"
    seconds: float | None = report.get(key)
    return seconds
