"""Summarises a run's events and log lines for a terminal."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.wording import plural
from outlast._internal.results.history.cluster_logs import ClusterLogs, RunLogEntry

SHOWN_MAX: Final = 8
"""The maximum number of events to show, and also the maximum number of log lines."""
_CHARS_MAX: Final = 160
_ROLE_CHANGE: Final = re.compile(
    r"promot|demot|shutdown request|leader key|PANIC|CRITICAL|terminated by signal", re.IGNORECASE
)


def log_lines(logs: ClusterLogs | None) -> list[str]:
    """Return the log summary, which shows a few events and a few log lines about role changes.

    Warnings are chosen before other events.
    """
    if logs is None or not (logs.lines or logs.events):
        return []
    events = sorted(logs.events, key=lambda event: not event.source.startswith("Warning"))[:SHOWN_MAX]
    lines = [line for line in logs.lines if _ROLE_CHANGE.search(line.text)][:SHOWN_MAX]
    return [
        f"  Collected {plural(len(logs.lines), 'log line')} from {plural(len(logs.nodes), 'node')} and "
        f"{plural(len(logs.events), 'event')}. --json and --html list them all.",
        *map(_brief, sorted([*events, *lines], key=lambda entry: entry.at_s)),
    ]


def _brief(entry: RunLogEntry) -> str:
    text = entry.counted_text
    text = text if len(text) <= _CHARS_MAX else f"{text[: _CHARS_MAX - 1]}…"
    return f"  {entry.at_s:6.1f} s {entry.node} {entry.source}: {text}"
