"""Formats the period in which a fault was active, and the reason why it ended."""

from __future__ import annotations

from typing import Final

from outlast._internal.results.history.history import Ending

_ENDINGS: Final[dict[str, str]] = {
    Ending.RECOVERED: "ended by the cluster",
    Ending.INTERRUPTED: "ended by another step",
    Ending.LEAKED: "DID NOT LAST",
    Ending.HUNG: "HUNG",
    Ending.FAILED: "FAILED",
}


def ending_note(ending: str, evidence: str) -> str:
    """Return a note on why a fault ended early or hung, or "" if there is nothing to report."""
    if ending in _ENDINGS:
        return f"{_ENDINGS[ending]}: {evidence}"
    return evidence and f"ended early on some targets: {evidence}"


def span(start_s: float, end_s: float | None) -> str:
    """Format the period in which a fault was active, to a tenth of a second. ``end_s`` is None if it never ended."""
    if end_s is None:
        return f"from {start_s:.1f} s, not healed"
    start, end = f"{start_s:.1f}", f"{end_s:.1f}"
    return f"at {start} s" if start == end else f"from {start} s to {end} s"
