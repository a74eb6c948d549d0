"""A figure that skipping the failure detection would improve is not checked. All other figures are."""

from __future__ import annotations

from dataclasses import replace

from histories import Story, fault, refused, steady
from reports import run_of

from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.checkers.availability.success_rate import Availability
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.durability.lost_writes import LostWrites
from outlast._internal.results.checkers.fast_forward import with_fast_forward
from outlast._internal.results.history.fast_forward import FAST_FORWARD, DetectionSkip
from outlast._internal.results.history.op import NEVER
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.junit import junit
from outlast._internal.results.report.tap import tap

FAILOVER = [*steady(0, 2), *refused(2, 5), *steady(5, 10, start=100)]


def judged(story: Story, *, skipped: bool = True) -> dict[str, Finding]:
    details = {FAST_FORWARD: [DetectionSkip("n1", skipped, "evidence").to_document()]}
    history = replace(story, faults=[replace(fault(2), details=details), *story.faults]).history()
    checkers = (Outage(limit=1), Availability("append", 0.99), LostWrites("append", 0))
    findings = [checker.check(history, NEVER) for checker in checkers]
    return {finding.name: finding for finding in with_fast_forward(findings, history, requested=True)}


def test_outage_and_availability_are_measured_and_shown_as_not_judged() -> None:
    findings = judged(Story(FAILOVER))
    outage = findings["outage"]
    assert (outage.verdict, outage.limit, round(outage.value)) == (Verdict.PASS, None, 3)
    assert "not checked against its limit of 1" in outage.summary
    assert [name for name, finding in findings.items() if not finding.judged] == ["outage", "availability"]
    report = run_of("d", "pass", *map(CheckResult.of, findings.values()), fast_forward=True)
    assert junit([report]).count("<skipped ") == tap([report]).count("# SKIP") == 2
    assert "detection was skipped" in junit([report])


def test_a_lost_write_still_fails() -> None:
    assert judged(Story(FAILOVER, values=[1, 2, 100]))["lost_writes"].verdict is Verdict.FAIL


def test_an_outage_that_never_ends_does_not_pass() -> None:
    outage = judged(Story([*steady(0, 2), *refused(2, 10)]))["outage"]
    assert (outage.verdict, outage.judged) == (Verdict.UNKNOWN, True)


def test_a_limit_that_another_fault_may_have_missed_does_not_pass() -> None:
    assert judged(Story(FAILOVER, faults=[fault(3)]))["outage"].verdict is Verdict.UNKNOWN


def test_without_a_revoked_lease_the_limits_stand_and_the_run_is_invalid() -> None:
    findings = judged(Story(FAILOVER), skipped=False)
    assert (findings["outage"].verdict, findings[FAST_FORWARD].verdict) == (Verdict.FAIL, Verdict.INVALID)
