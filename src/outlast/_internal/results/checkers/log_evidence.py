"""Adds excerpts from the logs of the cluster's managers, monitors and servers to a finding."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import History

QUOTES_MAX: Final = 6


def quoted(finding: Finding, history: History) -> Finding:
    """Add log excerpts to an ``outage`` finding that did not pass. Other findings are returned unchanged.

    The result has the first ``QUOTES_MAX`` excerpts that were logged after the first fault began, in time order.
    Reports do not use this function; they explain findings with ``checkers.causes``. O(n log n) for n excerpts.
    """
    if finding.name != "outage" or finding.verdict is Verdict.PASS:
        return finding
    begun_ns = min((fault.started_ns for fault in history.faults), default=history.start_ns)
    since = [said for said in history.said if said.at_ns >= begun_ns]
    quotes = tuple(
        Evidence(
            f"{seconds_in(history, said.at_ns):.3f} s: {said.words}",
            (),
            {"node": said.node, "log": said.log, "said": said.text, "times": said.times},
        )
        for said in sorted(since, key=lambda said: said.at_ns)[:QUOTES_MAX]
    )
    return replace(finding, evidence=(*finding.evidence, *quotes))
