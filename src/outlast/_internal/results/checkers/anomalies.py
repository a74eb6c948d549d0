"""Builds the finding for checkers that treat every anomaly as a failure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from outlast._internal.results.checkers.base import Evidence, Finding, Verdict


def finding_of(
    name: str, anomalies: Iterable[tuple[str, str, tuple[int, ...]]], sound: str, shown_each: int
) -> Finding:
    """Return a finding whose value is the number of anomalies.

    Args:
        anomalies: The kind, the description and the operation indices of each anomaly.
        sound: The summary to use if there are no anomalies.
        shown_each: The maximum number of anomalies of each kind to include as evidence.
    """
    counts: Counter[str] = Counter()
    evidence: list[Evidence] = []
    for kind, message, involved in anomalies:
        counts[kind] += 1
        if counts[kind] <= shown_each:
            evidence.append(Evidence(f"{kind}: {message}", involved))
    listed = ", ".join(f"{count} {kind}" for kind, count in counts.items())
    return Finding(
        name,
        Verdict.FAIL if counts else Verdict.PASS,
        f"{listed}: {evidence[0].message}" if evidence else sound,
        value=counts.total(),
        limit=0,
        anomalies=dict(counts),
        evidence=tuple(evidence),
    )
