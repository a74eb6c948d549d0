"""What fast-forward means for a verdict: figures that the skipped time would flatter are measured and not judged."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from outlast.checkers.base import Finding, Verdict
from outlast.checkers.definition import definition_of
from outlast.history.fast_forward import FAST_FORWARD, detection_skips, is_fast_forwarded
from outlast.history.history import History


def flattered_limit(finding: str) -> str:
    """Return the limit of a finding whose figure includes the time to detect a dead node; "" for any other."""
    limit = definition_of(finding).limit
    return limit.name if limit and limit.includes_detection else ""


def with_fast_forward(findings: Sequence[Finding], history: History, *, requested: bool) -> list[Finding]:
    """Return a run's findings with one on fast-forward, if that was requested or attempted.

    Where detection was skipped, the flattered checks are marked as not judged. Where it never was, they stand, and
    the run is ``invalid`` because it did not do what was asked.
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
    # Without a value there is no figure to flatter: for example, no write was ever acknowledged again.
    if not (key := flattered_limit(finding.name)) or finding.value is None:
        return finding
    never_ended = any(piece.details.get("ended") is False for piece in finding.evidence)
    verdict = finding.verdict
    if verdict is Verdict.FAIL:
        # A fault that ran in real time may be what missed the limit.
        verdict = Verdict.UNKNOWN if never_ended or has_other_faults else Verdict.PASS
    limit = "" if finding.limit is None else f" against its limit of {finding.limit}"
    summary = f"{finding.summary}; {key} is not checked{limit}, because failure detection was skipped"
    return replace(finding, verdict=verdict, summary=summary, limit=None, judged=verdict is not Verdict.PASS)
