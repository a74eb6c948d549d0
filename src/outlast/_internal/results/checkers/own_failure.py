"""Withdraws the findings of a run in which one of Outlast's own workers, probes or observers failed."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.history.store import RunDocument

SUPERVISION: Final = "supervision"
"""The name of the finding that reports the failure, and the key of its description in the run's notes."""

_PROVED_BY_ACKNOWLEDGEMENTS: Final = ("lost_writes", "split_brain")
"""The checks that fail only on what was recorded. Others can also fail because something was not recorded."""
_CAUSE: Final = Cause(
    "own-failure",
    "A part of Outlast failed, so its measurements are incomplete. This is not the cluster's fault.",
    remedy="Repeat the run. If it happens again, read logs/outlast-*.log in the run's directory.",
)


def noting_own_failure(document: RunDocument, failure: str) -> RunDocument:
    """Return the document with the failure in its notes, and without the availability that was measured."""
    if not failure:
        return document
    return replace(document, notes={**document.notes, SUPERVISION: failure, "availability": None})


def after_own_failure(findings: Sequence[Finding], failure: str) -> list[Finding]:
    """Return a finding for the failure, followed by ``findings``, all invalid except for data loss and split brain.

    A pass is withdrawn too, because the run stopped before the cluster had been tested as planned.
    """
    result = [Finding(SUPERVISION, Verdict.INVALID, failure, cause=_CAUSE)]
    for finding in findings:
        if finding.verdict is Verdict.FAIL and finding.name in _PROVED_BY_ACKNOWLEDGEMENTS:
            result.append(finding)
        else:
            summary = "a part of Outlast failed during the run"
            result.append(
                Finding(finding.name, Verdict.INVALID, summary, cause=_CAUSE, obstacle="own-failure")
            )
    return result
