"""Records when and why a run's workload ended."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import JSON, Documented

LOAD_END: Final = "load_end"
"""The key under which a ``LoadEnd`` is stored in a run's notes and in its report."""


@dataclass(frozen=True, slots=True)
class LoadEnd(Documented):
    """The end of a drill's workload.

    Attributes:
        reason: ``recovered`` if it ended because the cluster had recovered, and otherwise ``duration``.
        at_s: The time of the end, in seconds from the start of the workload.
        duration_s: The drill's duration.
        missing: Why the cluster did not count as recovered, if the drill was to end on recovery but reached
            its duration first.
    """

    reason: str
    at_s: float
    duration_s: float
    missing: str | None = None

    @classmethod
    def stored(cls, notes: Mapping[str, JSON]) -> LoadEnd | None:
        """Read the end of the workload from a run's notes, or return None if it was not recorded."""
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
        """A clause for reports, or "" if the workload simply ran for its planned duration."""
        if self.reason == "recovered":
            return (
                f"ended at {self.at_s:.1f} s of at most {self.duration_s:g} s, once the cluster had recovered"
            )
        if self.missing:
            return f"ended at {self.at_s:.1f} s, before recovery was confirmed: {self.missing}"
        return ""
