"""Adjusts the findings of a run that used fast-forward to skip failure detection.

Figures that normally include the detection time look better than they would be in reality, so they are
reported but not compared with their limits.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.definition import definition_of
from outlast._internal.results.history.fast_forward import FAST_FORWARD, detection_skips, is_fast_forwarded
from outlast._internal.results.history.history import History


def flattered_limit(finding: str) -> str:
    """Return the name of a finding's limit if fast-forward makes the finding look too good, or else "".

    Fast-forward skips the time to detect a dead node, so it improves any measurement that includes this time.
    """
    limit = definition_of(finding).limit
    return limit.name if limit and limit.includes_detection else ""


def with_fast_forward(findings: Sequence[Finding], history: History, *, requested: bool) -> list[Finding]:
    """Return a run's findings, plus a finding about fast-forward if it was requested or attempted.

    Fast-forward skips the time that the cluster needs to detect a powered-off node. If that time was skipped, the
    limits that include it are not enforced. If it was never skipped, the other findings are unchanged, and the run
    is ``invalid`` because it did not do what was requested.
    """
    attempts = "; ".join(map(str, detection_skips(history.faults)))
    if not attempts and not requested:
        return list(findings)
    if not is_fast_forwarded(history.faults):
        reason = attempts or "no database node was confirmed to be powered off"
        return [
            *findings,
            Finding(FAST_FORWARD, Verdict.INVALID, f"fast-forward did not take effect: {reason}"),
        ]
    has_other_faults = not all(is_fast_forwarded([fault]) for fault in history.faults)
    marked = [_not_judged(finding, has_other_faults) for finding in findings]
    return [*marked, Finding(FAST_FORWARD, Verdict.PASS, attempts)]


def _not_judged(finding: Finding, has_other_faults: bool) -> Finding:
    # Keep the verdict of a finding without a value, as when writes never resumed. Fast-forward cannot have improved
    # such a finding.
    if not (key := flattered_limit(finding.name)) or finding.value is None:
        return finding
    never_ended = any(piece.details.get("ended") is False for piece in finding.evidence)
    verdict = finding.verdict
    if verdict is Verdict.FAIL:
        # Another fault, which ran in real time, may have caused the violation.
        verdict = Verdict.UNKNOWN if never_ended or has_other_faults else Verdict.PASS
    limit = "" if finding.limit is None else f" against its limit of {finding.limit}"
    summary = f"{finding.summary}; {key} is not checked{limit}, because failure detection was skipped"
    return replace(finding, verdict=verdict, summary=summary, limit=None, judged=verdict is not Verdict.PASS)
