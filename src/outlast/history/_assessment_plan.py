"""The result of ``outlast assess --dry-run``: what an assessment would run."""

from __future__ import annotations

from dataclasses import dataclass

from outlast.history.assessment import RecoveryObjectives, UntestedItem


@dataclass(frozen=True, slots=True, kw_only=True)
class PlannedFailure:
    """One failure of the list.

    Attributes:
        limit_s: The longest downtime that passes.
        after_healing: Whether its faults are healed on time, so that the limit counts from the healing.
        expected_s: How long its lab is expected to run.
        accepted: Whether the user accepts it.
        remaining_risk: Why its downtime would not fail the assessment, or "".
    """

    name: str
    title: str
    limit_s: float
    after_healing: bool
    expected_s: float
    accepted: bool
    remaining_risk: str


@dataclass(frozen=True, slots=True, kw_only=True)
class AssessmentPlan:
    """The failures that an assessment would test, in their order, and what it would not test.

    Attributes:
        place: Where they would happen, or "" for labs.
        excluded: The failures whose absence rules out a pass, each with what would let it run.
        caveat: What may keep the list from running to its end, or "".
    """

    cluster: str
    objectives: RecoveryObjectives
    failures: tuple[PlannedFailure, ...]
    not_tested: tuple[UntestedItem, ...]
    place: str = ""
    excluded: tuple[UntestedItem, ...] = ()
    caveat: str = ""
