"""One finding for a limit that applies to several workloads."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from outlast.checkers.availability.requests import OnRequests
from outlast.checkers.base import Checker, Finding, Verdict, omitted_cases, worst
from outlast.history.history import History


@dataclass(frozen=True, slots=True)
class Combined:
    """Runs the same check for each part. The worst one decides.

    Args:
        parts: the checkers, by the name of their workload.
        add_up: whether the limit is on the sum of their values, as for lost writes.
    """

    parts: Mapping[str, Checker]
    add_up: bool = False

    @property
    def name(self) -> str:
        """The name that all parts have."""
        return next(iter(self.parts.values())).name

    def check(self, history: History, deadline: int) -> Finding:
        """Return a finding with the summary of each part, and their evidence, the worst first."""
        found = {label: part.check(history, deadline) for label, part in self.parts.items()}
        verdict = worst(finding.verdict for finding in found.values())
        ordered = sorted(
            found.values(), key=lambda one: (one.verdict is not verdict, one.value is None, one.margin or 0.0)
        )
        combined = replace(
            ordered[0],
            summary="; ".join(f"{label}: {finding.summary}" for label, finding in found.items()),
            anomalies=dict(sum((Counter(finding.anomalies) for finding in ordered), Counter[str]())),
            evidence=tuple(piece for finding in ordered for piece in finding.evidence),
            omitted=sum(omitted_cases(one.omitted, one.anomalies, one.evidence) for one in ordered),
        )
        values = [finding.value for finding in ordered if isinstance(finding.value, int | float)]
        if not self.add_up or not values:
            return combined
        is_over = isinstance(combined.limit, int | float) and sum(values) > combined.limit
        return replace(combined, value=sum(values), verdict=Verdict.FAIL if is_over else verdict)


def innermost(checker: Checker) -> Iterator[Checker]:
    """Yield the checkers that do the work inside Combined and OnRequests, or the checker itself."""
    if isinstance(checker, Combined):
        for part in checker.parts.values():
            yield from innermost(part)
    elif isinstance(checker, OnRequests):
        yield from innermost(checker.checker)
    else:
        yield checker
