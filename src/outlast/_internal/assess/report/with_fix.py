"""Formats the configuration change that an assessment recommends.

This covers the changed settings, each failure's result after the change, and the command that applies the change.
"""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

from outlast._internal.assess.report.footnotes import notes_on_downtime
from outlast._internal.assess.report.labels import FINDING_TITLES
from outlast._internal.assess.report.recovery import RecoveryCell, describe_downtime
from outlast._internal.assess.report.setbacks import setbacks
from outlast._internal.assess.report.wording import assignments, count
from outlast._internal.deployment.templates import FOR_RENDERED_FILES
from outlast._internal.results.history.assessment import Assessment, FindingKind, TestedFailure, TriedRemedy
from outlast._internal.results.history.review import REVIEW_KEY


def change_text(remedy: TriedRemedy, manager: str) -> str:
    """Return a list of a remedy's corrections and settings. ``manager`` is the assessment's ``manager_of_files``."""
    prefix = f"{REVIEW_KEY}."
    settings = {key: value for key, value in remedy.settings.items() if not key.startswith(prefix)}
    rules = [
        f"the correction of {key.removeprefix(prefix)}" for key in remedy.settings if key not in settings
    ]
    return ", ".join(
        ["the review's corrections"] * remedy.corrects_review + rules + assignments(settings, manager)
    )


def cell_with_fix(assessment: Assessment, name: str) -> RecoveryCell:
    """Return a table cell with the named failure's data loss and downtime after the recommended change."""
    after = next((failure for failure in assessment.tested_with_fix if failure.name == name), None)
    cell = result_cell(after)
    if after and cell.met and name in setbacks(assessment):
        return replace(cell, text=f"{cell.text} [worse]")
    return cell


def result_cell(after: TestedFailure | None) -> RecoveryCell:
    """Return the data loss and the downtime of a failure in one cell."""
    if after is None:
        return RecoveryCell("no result", None)
    if after.acked_lost is None:
        loss = "?"
    elif after.acked_lost:
        loss = count(after.acked_lost, "write")
    else:
        loss = "no loss"
    problem = other_problem(after)
    text = problem or f"{loss}, {'?' if after.outage_s is None else describe_downtime(after)}"
    notes = () if problem else notes_on_downtime(after)
    if after.fails_with:
        return RecoveryCell(text, False, notes)
    if after.accepted_kinds:
        return RecoveryCell(f"{text} [accepted]", None, notes)
    return RecoveryCell(text, True if after.outage_ended and not after.remaining_risk else None, notes)


def other_problem(failure: TestedFailure) -> str:
    """Return a label for a failure's worst finding other than data loss and slow recovery, or ""."""
    words = {
        FindingKind.STEP_FAILED: "step failed",
        FindingKind.NO_REJOIN: "a node did not rejoin",
        FindingKind.NO_RESTORE: "not restored",
        FindingKind.SITE_FAILS: "the standby site failed",
        FindingKind.FEATURE_LOST: "something stopped working",
        FindingKind.NEEDLESS_FAILOVER: "the primary was demoted",
    }
    kinds = (
        kind
        for kind in (*failure.fails_with, *failure.accepted_kinds)
        if kind not in (FindingKind.LOST_WRITES, FindingKind.SLOW_RECOVERY)
    )
    return next((words.get(kind, FINDING_TITLES[kind].lower()) for kind in kinds), "")


def only_with_fix(assessment: Assessment) -> list[TestedFailure]:
    """Return the failures that were tested only with the recommended change."""
    before = {failure.name for failure in assessment.tested}
    return [failure for failure in assessment.tested_with_fix if failure.name not in before]


def apply_command(assessment: Assessment) -> str:
    """Return the command that applies the patch, or "" if there is none.

    The result is also "" if the failures were injected into the user's own cluster, where no fix can be tried,
    or if the patch is for rendered files.

    The command needs ``--unidiff-zero``, because a hunk next to a password has no context lines.
    """
    if not assessment.patch_file or assessment.in_place:
        return ""
    changes = assessment.recommendation.changes if assessment.recommendation else ()
    if any(step.startswith(FOR_RENDERED_FILES) for change in changes for step in change.steps):
        return ""
    # The container stores runs in the mounted directory, which has another path on the user's machine.
    path = re.sub(r"^/project/(?=\.outlast/)", "", assessment.patch_file)
    return f"git apply --unidiff-zero {shlex.quote(path)}"
