"""Checks availability: the fraction of the application's operations that succeeded and were not lost."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from outlast._internal.base.wording import percent_beside
from outlast._internal.results.checkers.availability.outage import availability
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.durability.writes import acks_of, nothing_acknowledged
from outlast._internal.results.history.history import History


@dataclass(frozen=True, slots=True)
class Availability:
    """Checks a workload's availability against a minimum from 0 to 1."""

    workload: str
    limit: float

    name: ClassVar[str] = "availability"

    def check(self, history: History, deadline: int) -> Finding:
        """Report the availability. Operations that were due but could not be sent count as failed. O(n log n)."""
        if not acks_of(history, self.workload).any():
            return nothing_acknowledged(self.name, self.limit)
        share = availability(history, self.workload)
        verdict = Verdict.PASS if share >= self.limit else Verdict.FAIL
        summary = (
            f"{percent_beside(share, self.limit)} of operations succeeded and were not lost, expected at least "
            f"{self.limit * 100:.10g}%"
        )
        return Finding(self.name, verdict, summary, value=round(share, 6), limit=self.limit, at_least=True)
