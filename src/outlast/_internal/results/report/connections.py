"""Summarises a run's connection probe, a client that repeatedly opens a new connection and tries to write.

The probe connects in the same way as the workload, for example through the same proxy.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.base.documents import Documented
from outlast._internal.results.checkers.availability.connections import NEW_CONNECTIONS, usual_error
from outlast._internal.results.history.history import History

_LIBPQ_HINT: Final = re.compile(r" (Is the server running|This probably means).*")
_LIBPQ_PREFIX: Final = re.compile(r"^connection to server .*? failed: ")


@dataclass(frozen=True, slots=True)
class ConnectionCounts(Documented):
    """The outcomes of Outlast's repeated attempts, during a run, to open a new connection and write through it.

    Attributes:
        refused: The number of attempts whose login or write returned an error.
        unanswered: The number of attempts that got no answer in time, or were held up by an earlier commit.
        error: The most frequent error among the refused attempts.
    """

    attempts: int
    refused: int
    unanswered: int
    error: str | None

    @classmethod
    def of(cls, history: History) -> ConnectionCounts | None:
        """Return the counts for a run, or None if it recorded no connection attempts."""
        attempts = history.connections
        refused = [attempt for attempt in attempts if attempt.outcome == "refused"]
        unanswered = sum(attempt.outcome == "unanswered" for attempt in attempts)
        error = _LIBPQ_PREFIX.sub("", _LIBPQ_HINT.sub("", usual_error(refused)))
        return cls(len(attempts), len(refused), unanswered, error or None) if attempts else None


def is_about_connections(check: Mapping[str, Any]) -> bool:
    """Return whether a check in a run's JSON reports the downtime of new connections, not that of the workload."""
    return any(piece["details"].get(NEW_CONNECTIONS) for piece in check.get("evidence", ())[:1])


def downtime_s(report: Mapping[str, Any]) -> float | None:
    """Return the downtime that was checked against the limit, from a run's JSON.

    This is ``connect_outage_s``, the downtime for new connections, if a check used that figure. Otherwise it is
    ``outage_s``, the downtime for the workload's clients.
    """
    key = "connect_outage_s" if any(map(is_about_connections, report["checks"])) else "outage_s"
    seconds: float | None = report.get(key)
    return seconds
