"""The recommended change: its settings, each failure's result with it, and the command that applies it."""

from __future__ import annotations

import shlex

from outlast.history.assessment import Assessment, FindingKind, TestedFailure, TriedRemedy
from outlast.report.assessment.findings import _TITLES
from outlast.report.assessment.recovery import RecoveryCell
from outlast.report.assessment.wording import assignments, count, seconds


def change_text(remedy: TriedRemedy) -> str:
    """Return what a remedy changes."""
    return ", ".join(["the review's corrections"] * remedy.corrects_review + assignments(remedy.settings))


def cell_with_fix(assessment: Assessment, name: str) -> RecoveryCell:
    """Return the data loss and the downtime of a failure with the change."""
    after = next((one for one in assessment.tested_with_fix if one.name == name), None)
    if after is None:
        return RecoveryCell("not run", None)
    loss = (
        "?"
        if after.acked_lost is None
        else f"{count(after.acked_lost, 'write')}"
        if after.acked_lost
        else "no loss"
    )
    downtime = "?" if after.outage_s is None else ">" * (not after.outage_ended) + seconds(after.outage_s)
    return RecoveryCell(other_problem(after) or f"{loss}, {downtime}", not after.fails_with)


def other_problem(failure: TestedFailure) -> str:
    """Return a label for a failure's worst finding other than data loss and slow recovery, or ""."""
    words = {FindingKind.NO_REJOIN: "no rejoin", FindingKind.NEEDLESS_FAILOVER: "demotion"}
    kinds = (
        one for one in failure.fails_with if one not in (FindingKind.LOST_WRITES, FindingKind.SLOW_RECOVERY)
    )
    return next((words.get(one, _TITLES[one].lower()) for one in kinds), "")


def only_with_fix(assessment: Assessment) -> list[TestedFailure]:
    """Return the failures that were tested only with the recommended change."""
    before = {one.name for one in assessment.tested}
    return [one for one in assessment.tested_with_fix if one.name not in before]


def apply_command(assessment: Assessment) -> str:
    """Return the command that applies the patch, or "" if there is no patch.

    It needs ``--unidiff-zero``, because a hunk next to a password has no context lines.
    """
    return f"git apply --unidiff-zero {shlex.quote(assessment.patch_file)}" if assessment.patch_file else ""
