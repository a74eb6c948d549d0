"""Reads the exporter's alert log, which has a line for each firing or resolved alert from Alertmanager."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Final

ALERTS_FILE: Final = "alerts.jsonl"
OWN_LABEL: Final = "outlast_rules"
"""The label that distinguishes the user's alerts from built-in alerts of the same name."""


@dataclass(frozen=True, slots=True)
class AlertEvent:
    """An alert that the webhook received as firing or resolved. ``at_ns`` is the monotonic time of its arrival."""

    at_ns: int
    is_firing: bool
    labels: tuple[tuple[str, str], ...]
    annotations: tuple[tuple[str, str], ...] = ()

    @property
    def name(self) -> str:
        """The alert's name."""
        return dict(self.labels).get("alertname", "")

    @property
    def is_own(self) -> bool:
        """Whether the alert comes from one of the user's rules."""
        return OWN_LABEL in dict(self.labels)


class AlertLog:
    """Reads the alert log, which may still be growing."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def events(self) -> list[AlertEvent]:
        """Return all events so far. A partially written line is skipped."""
        try:
            lines = self._path.read_text().splitlines()
        except OSError:
            return []
        events = []
        for line in lines:
            try:
                raw = json.loads(line)
                labels, annotations = _pairs(raw["labels"]), _pairs(raw["annotations"])
                events.append(AlertEvent(int(raw["at_ns"]), raw["status"] == "firing", labels, annotations))
            except (ValueError, KeyError, TypeError, AttributeError):
                continue
        return events

    def firing(self) -> list[str]:
        """Return the names of the built-in alerts that are currently firing."""
        last = {event.labels: event for event in self.events() if not event.is_own}
        return sorted({event.name for event in last.values() if event.is_firing})


def _pairs(raw: dict[str, object]) -> tuple[tuple[str, str], ...]:
    return tuple(sorted((key, str(value)) for key, value in raw.items()))
