"""Combines the results of the same check on several workloads into one result."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from outlast._internal.results.checkers.availability.requests import OnRequests
from outlast._internal.results.checkers.base import Checker, Finding, Verdict, omitted_cases, worst
from outlast._internal.results.history.history import History


@dataclass(frozen=True, slots=True)
class Combined:
    """Runs the same check for each workload and reports the worst result.

    Attributes:
        parts: The checkers, by workload name.
        add_up: Whether the check's limit applies to the sum of the values measured for all workloads, as it does
            for lost writes.
    """

    parts: Mapping[str, Checker]
    add_up: bool = False

    @property
    def name(self) -> str:
        """The name of the check, which is the same for every workload's checker."""
        return next(iter(self.parts.values())).name

    def check(self, history: History, deadline: int) -> Finding:
        """Run every workload's checker and merge the results. The evidence of the worst result comes first."""
        found = {label: part.check(history, deadline) for label, part in self.parts.items()}
        verdict = worst(finding.verdict for finding in found.values())
        ordered = sorted(
            found.values(),
            key=lambda finding: (
                finding.verdict is not verdict,
                finding.value is None,
                finding.margin or 0.0,
            ),
        )
        combined = replace(
            ordered[0],
            summary="; ".join(f"{label}: {finding.summary}" for label, finding in found.items()),
            anomalies=dict(sum((Counter(finding.anomalies) for finding in ordered), Counter[str]())),
            evidence=tuple(piece for finding in ordered for piece in finding.evidence),
            omitted=sum(
                omitted_cases(finding.omitted, finding.anomalies, finding.evidence) for finding in ordered
            ),
        )
        values = [finding.value for finding in ordered if isinstance(finding.value, int | float)]
        if not self.add_up or not values:
            return combined
        is_over = isinstance(combined.limit, int | float) and sum(values) > combined.limit
        return replace(combined, value=sum(values), verdict=Verdict.FAIL if is_over else verdict)


def innermost(checker: Checker) -> Iterator[Checker]:
    """Unwrap ``Combined`` and ``OnRequests``, and yield the checkers inside. Any other checker is yielded as it is."""
    if isinstance(checker, Combined):
        for part in checker.parts.values():
            yield from innermost(part)
    elif isinstance(checker, OnRequests):
        yield from innermost(checker.checker)
    else:
        yield checker
