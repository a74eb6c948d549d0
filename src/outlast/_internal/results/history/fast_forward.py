"""What a run records about fast-forward, the option that skips the wait for failure detection after a power-off.

The record is stored in the ``details`` of the power-off fault.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import Documented
from outlast._internal.results.history.history import FaultRecord

FAST_FORWARD: Final = "fast_forward"
"""The name of the option that skips failure detection: in a drill file, in a fault's details, and as a check."""

SKIPPED_DETECTION: Final = (
    "Fast-forward: detection was skipped, so downtime and availability were not checked"
)
"""The notice about fast-forward in a report that covers many runs."""


@dataclass(frozen=True, slots=True)
class DetectionSkip(Documented):
    """The result of skipping failure detection for one node.

    Attributes:
        evidence: What was done, or why it could not be done.
    """

    node: str
    skipped: bool
    evidence: str

    def __str__(self) -> str:
        return f"failure detection for {self.node} {'was' if self.skipped else 'could not be'} skipped: {self.evidence}"


def detection_skips(faults: Iterable[FaultRecord]) -> list[DetectionSkip]:
    """Return every attempt to skip detection, in order."""
    stored = (fault.details.get(FAST_FORWARD) for fault in faults)
    return [
        DetectionSkip(str(entry.get("node")), bool(entry.get("skipped")), str(entry.get("evidence")))
        for entries in stored
        if isinstance(entries, list)
        for entry in entries
        if isinstance(entry, dict)
    ]


def is_fast_forwarded(faults: Iterable[FaultRecord]) -> bool:
    """Return whether failure detection was skipped for at least one node."""
    return any(skip.skipped for skip in detection_skips(faults))
