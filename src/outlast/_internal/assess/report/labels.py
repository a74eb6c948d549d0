"""Classifies and labels an assessment's findings and its verdict, in the same way for every report."""

from __future__ import annotations

from typing import Final

from outlast._internal.results.history.assessment import AssessedFinding, Assessment, FindingKind, TriedRemedy
from outlast._internal.results.history.coverage import RECOVERY, SECOND_LOSS, SITES, TOUR, groups_of

NOT_COUNTED: Final = "not counted"
"""The mark of a finding that has an excuse."""
VERIFIED_ON_SELECTION: Final = "verified only on the selected tests"
FINDING_TITLES: Final = {
    FindingKind.LOST_WRITES: "Data loss",
    FindingKind.TWO_WRITERS: "Split brain",
    FindingKind.PROGRAM_ERROR: "Program error",
    FindingKind.NO_FAILOVER: "No failover",
    FindingKind.STEP_FAILED: "A step fails",
    FindingKind.NO_REJOIN: "A node does not rejoin",
    FindingKind.NO_RESTORE: "A backup does not restore",
    FindingKind.SITE_FAILS: "The standby site does not do its job",
    FindingKind.FEATURE_LOST: "A feature stops working",
    FindingKind.SLOW_RECOVERY: "Slow recovery",
    FindingKind.NEEDLESS_FAILOVER: "Unnecessary demotion or failover",
}


def is_simulated(finding: AssessedFinding, assessment: Assessment) -> bool:
    """Return whether a finding counts as a result of the simulation.

    A finding with the status "suspected" always counts. An accepted finding counts if the simulation proposed the
    failure that produced the finding.
    """
    proposed = [failure.title for failure in assessment.tested if failure.origin == "simulation"]
    return finding.status == "suspected" or (finding.accepted and finding.failure in proposed)


def verdict_label(assessment: Assessment) -> str:
    """Return the verdict's label. It is PARTIAL if only some failures were selected for testing, and they passed."""
    if tested_failures_passed(assessment) and assessment.not_selected:
        return "PARTIAL"
    return assessment.verdict.upper()


def tested_failures_passed(assessment: Assessment) -> bool:
    return (assessment.selected_verdict or assessment.verdict) == "pass"


def change_heading(remedy: TriedRemedy) -> str:
    """Return the heading of an assessment's change. Only one that has cured its findings in a run is recommended."""
    return (
        "Unproved suggestion" if remedy.has_cured is False and not remedy.verified else "Recommended change"
    )


def proof_text(remedy: TriedRemedy) -> str:
    """Return a phrase that states how much of a remedy was verified."""
    if not remedy.verified:
        return "NOT verified"
    return "settings verified, patch not" if remedy.settings_only else "verified"


def selected_tests(assessment: Assessment) -> set[str]:
    """Return the names in ``--only``, with each group replaced by the steps that the assessment mentions."""
    names = [failure.name for failure in assessment.tested] + [cell.step for cell in assessment.coverage]
    steps = [name for name in names if set(groups_of(name)).intersection(assessment.only)]
    groups = {TOUR, RECOVERY, SECOND_LOSS, SITES}.union(*map(groups_of, steps))
    return {*assessment.only, *steps} - {*groups, *assessment.not_selected}


def has_fix_passed_selection(assessment: Assessment) -> bool:
    """Return whether each failure scenario that ``--only`` selects has passed with the recommended change."""
    after = assessment.tested_with_fix
    is_complete = {failure.name for failure in after} >= selected_tests(assessment)
    return bool(assessment.only) and is_complete and not any(failure.fails_with for failure in after)
