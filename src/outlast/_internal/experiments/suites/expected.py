"""Compares the result of a suite's test with the failure that the test is expected to find.

The expectation comes from the system's list of known weaknesses, or from the test's own ``expected`` field.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.documents import JSON
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.weaknesses import Expected as Expected
from outlast._internal.results.checkers.base import Finding, Verdict, worst
from outlast._internal.results.checkers.lab_differences import DIFFERENCES_CHECK
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.run_report import Expectation, RunReport
from outlast._internal.results.report.suite_report import CodeCheckReport, MemberReport, SkippedReport

FOUND: Final = "expected fail: found"
NOT_FOUND: Final = "expected fail: not found"
TOLD: Final = "expected outcome: found"
UNPROVEN: Final = "this run is inconclusive"
_MUST_BE_DECIDED: Final = frozenset({"fault_effects", "experiment"})


@dataclass(frozen=True, slots=True)
class Case:
    """A suite test that runs a drill with its own settings.

    Attributes:
        sets: Settings of the cluster or the drill, as ``key=value`` strings.
        expected: The failure that the case is expected to find. None means that it must pass, for example because
            it is the control experiment for another case.
    """

    name: str
    title: str
    drill: str
    system: str
    sets: tuple[str, ...] = ()
    expected: Expected | None = None


def _others(failed: Sequence[CheckResult], expected: Expected) -> list[str]:
    """Return the names of the checks that were not expected to fail, or that found unexpected anomalies."""
    return [
        check.name
        for check in failed
        if check.name != DIFFERENCES_CHECK
        if check.name not in expected.checks
        or (expected.anomalies and not set(check.anomalies) <= set(expected.anomalies))
    ]


def expected_of(drill: str, spec: ClusterSpec) -> Expected | None:
    """Return the known weakness that a drill is expected to find on this cluster, or None."""
    known = system(spec.system).weaknesses
    return next(
        (
            expectation.expected
            for expectation in known
            if expectation.drill == drill and expectation.when(spec)
        ),
        None,
    )


def judged(member: MemberReport, expected: Expected | None) -> MemberReport:
    """Return a test's report, with its verdict adjusted for the failure that the test is expected to find.

    The report is unchanged if ``expected`` is None or the test was skipped.

    If the run failed only as expected, the verdict is ``pass``, and ``expectation`` holds the run's own result.
    However, an undecided check (``unknown`` or ``invalid``) may hide a second failure, so the test then takes that
    check's verdict. An undecided check is ignored in two cases:

    - Overload left the check undecided.
    - The check was expected to fail anyway, and is not in ``_MUST_BE_DECIDED``. The checks in that set validate
      the experiment itself.
    """
    if expected is None or isinstance(member, SkippedReport):
        return member
    failed = [check for check in member.checks if check.verdict is not Verdict.PASS]
    wrong = [check.name for check in failed if check.verdict is Verdict.FAIL]
    others = _others(failed, expected)
    has_passed = member.verdict is Verdict.PASS
    if expected.told and has_passed and isinstance(member, RunReport):
        return _check_outcome(member, expected)
    if has_passed and not expected.must:
        return replace(member, expectation=Expectation(NOT_FOUND, _document(expected)))
    if member.verdict is Verdict.FAIL and wrong and not set(wrong) & set(others):
        figures = "; ".join(f"{check.name}: {check.summary}" for check in failed)
        undecided = [
            check for check in failed if check.verdict is not Verdict.FAIL and check.obstacle != "overload"
        ]
        if spoilt := [
            check.verdict for check in undecided if check.name not in set(expected.checks) - _MUST_BE_DECIDED
        ]:
            finding = Finding("expected_finding", worst(spoilt), f"{UNPROVEN}: {figures}")
            return _judged_by(member, expected, finding, UNPROVEN)
        finding = Finding("expected_finding", Verdict.PASS, f"{FOUND}: {figures}", value=", ".join(wrong))
        return _judged_by(member, expected, finding, FOUND)
    if has_passed:
        summary = f"{NOT_FOUND}: {expected.why}, but this run did not reproduce that"
        return _judged_by(member, expected, _not_found(member, summary), NOT_FOUND)
    outcome = f"unexpected result from these checks: {', '.join(others)}" if others else UNPROVEN
    return replace(member, expectation=Expectation(outcome, _document(expected)))


def _check_outcome(run: RunReport, expected: Expected) -> MemberReport:
    """Check that at least one operation had the outcome that ``expected.told`` names."""
    counts: Mapping[str, JSON] = run.ops.to_document()
    count = counts.get(expected.told)
    if isinstance(count, int) and count > 0:
        summary = f"{TOLD}: {count} operations had the outcome {expected.told}: {expected.why}"
        return _judged_by(
            run, expected, Finding("expected_finding", Verdict.PASS, summary, value=count), TOLD
        )
    summary = f"{NOT_FOUND}: no operation had the outcome {expected.told}"
    return _judged_by(run, expected, _not_found(run, summary, count), NOT_FOUND)


def _not_found(run: RunReport | CodeCheckReport, summary: str, value: JSON = None) -> Finding:
    """Return the finding that a weakness was not reproduced: ``fail``, or ``invalid`` on an overloaded machine."""
    busy = run.lateness["too_busy"] if run.lateness is not None else None
    if busy:
        return Finding("expected_finding", Verdict.INVALID, f"{busy}: {summary}", value, obstacle="overload")
    return Finding("expected_finding", Verdict.FAIL, summary, value)


def _judged_by(
    run: RunReport | CodeCheckReport, expected: Expected, finding: Finding, outcome: str
) -> MemberReport:
    """Return the report with the verdict of ``finding``. The run's own result is kept in ``expectation``."""
    own = Expectation(outcome, _document(expected), (run.verdict, run.checks))
    return replace(run, verdict=finding.verdict, checks=(CheckResult.of(finding),), expectation=own)


def _document(expected: Expected) -> dict[str, JSON]:
    verdict = "pass" if expected.told else "fail"
    return {"verdict": verdict, "checks": list(expected.checks), "why": expected.why}
