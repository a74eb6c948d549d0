"""Tells a running assessment from an interrupted one.

An assessment stores its results so far as "interrupted", because that is what they are if its process is killed.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.history.assessment_store import is_in_use, load_assessment

WAS_INTERRUPTED: Final = "the assessment was interrupted"
ENDED_BEFORE_IT: Final = "the assessment ended before it"
DID_NOT_FINISH: Final = "the assessment did not finish"
_IS_RUNNING: Final = "the assessment is still running"


def load_current_assessment(folder: Path) -> Assessment:
    """Return a stored assessment, marked as running if its process is still at work. Raises HistoryError."""
    is_running = is_in_use(folder)
    assessment = load_assessment(folder)
    if not is_running or assessment.ended != "interrupted":
        return assessment
    not_tested = [replace(item, reason=_while_running(item.reason)) for item in assessment.not_tested]
    reasons = map(_while_running, assessment.reasons)
    return replace(assessment, ended="running", not_tested=tuple(not_tested), reasons=tuple(reasons))


def _while_running(reason: str) -> str:
    return _IS_RUNNING if reason in (WAS_INTERRUPTED, ENDED_BEFORE_IT, DID_NOT_FINISH) else reason
