"""What a run's programs logged, reduced to what a comparison with other runs needs."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.documents import JSON, Documented
from outlast._internal.results.history.diagnosis import QuotedLogLine

LOG_SUMMARY: Final = "log_summary"
"""The key of the summary in a run's notes."""


@dataclass(frozen=True, slots=True)
class LogSummary(Documented):
    """The logs of one run.

    Attributes:
        templates: For how many seconds each message kept recurring, by the digest of its template.
        lines: The best lines of each log among those that were new since the first fault.
        logs: The names of each host's logs.
    """

    templates: Mapping[str, float] = field(default_factory=dict)
    lines: tuple[QuotedLogLine, ...] = ()
    logs: Mapping[str, list[str]] = field(default_factory=dict)


def stored_summary(notes: Mapping[str, JSON]) -> LogSummary | None:
    """Return the summary in a run's notes, or None if the run has none."""
    stored = notes.get(LOG_SUMMARY)
    return LogSummary.from_document(stored) if isinstance(stored, dict) else None
