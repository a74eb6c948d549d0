"""Why the load of a run ended when it did."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast.history.documents import Documented
from outlast.history.history import JSON

LOAD_END: Final = "load_end"
"""Its key in a run's notes and in the report."""


@dataclass(frozen=True, slots=True)
class LoadEnd(Documented):
    """The end of a drill's load.

    Args:
        reason: ``recovered`` or ``duration``.
        at_s: Seconds from the start of the load.
        duration_s: The drill's duration.
        missing: What recovery still lacked, if the drill was to end at recovery and reached its duration instead.
    """

    reason: str
    at_s: float
    duration_s: float
    missing: str | None = None

    @classmethod
    def stored(cls, notes: Mapping[str, JSON]) -> LoadEnd | None:
        """Return it from a run's notes; None if they do not have it."""
        match notes.get(LOAD_END):
            case {
                "reason": str(reason),
                "at_s": int(at_s) | float(at_s),
                "duration_s": int(duration_s) | float(duration_s),
                "missing": str() | None as missing,
            }:
                return cls(reason, at_s, duration_s, missing)
        return None

    @property
    def summary(self) -> str:
        """A clause for reports; "" for a load that was simply meant to run for its duration."""
        if self.reason == "recovered":
            return (
                f"ended at {self.at_s:.1f} s of at most {self.duration_s:g} s, once the cluster had recovered"
            )
        if self.missing:
            return f"ended at {self.at_s:.1f} s, before recovery was confirmed: {self.missing}"
        return ""
