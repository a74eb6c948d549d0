"""Overload, a failed heal and a known weakness each excuse some failures, and no others."""

from dataclasses import replace

import numpy as np
import pytest
from histories import Story, fault, s, steady
from reports import run_of

from outlast._internal.experiments.suites.expected import Expected, judged
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.fault_effects import FaultEffects, unless_unhealed
from outlast._internal.results.checkers.overload import (
    TOO_BUSY,
    AsPlanned,
    invalidate_if_overloaded,
    too_busy,
    unsent_share,
)
from outlast._internal.results.history.history import Ending
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.op import UNSENT, Outcome
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.run_report import OpCounts

HEALED = replace(fault(1), healing_ns=s(2), healed_ns=s(2))
UNHEALED = replace(fault(1), healing_ns=s(4))


def pressure(*shares):
    """Return the CPU pressure of each second from the start."""
    return Lateness(tuple((s(at), total, 0.0) for at, total in enumerate(np.cumsum([0, *shares]).tolist())))


def outage(from_s, until_s, ended=True):
    """Return an outage that is just over its limit."""
    details = {"from_s": float(from_s), "until_s": float(until_s), "ended": ended}
    seconds = until_s - from_s
    return Finding("outage", Verdict.FAIL, "", seconds, seconds - 0.1, evidence=(Evidence("", (), details),))


@pytest.mark.parametrize(("share", "verdict"), [(0.5, "fail"), (0.6, "invalid")])
def test_only_overload_during_an_outage_excuses_it(share, verdict):
    lateness = pressure(*[1] * 4, share, share, *[1] * 4)
    assert invalidate_if_overloaded(outage(3, 7), lateness, (), s(0)).verdict == verdict


def test_pressure_from_a_fault_is_not_overload():
    assert not too_busy(pressure(1, 1), (fault(0, "cpu_starve"),), s(0), s(2))
    assert too_busy(pressure(1, 1), (fault(2, "cpu_starve"),), s(0), s(2))


@pytest.mark.parametrize("shares", [(1, 0.25), (0.25, 1)])
def test_a_load_that_overload_kept_from_being_sent_is_invalid(shares):
    unsent = steady(1, 2, start=100, outcome=Outcome.FAIL, error=UNSENT, took=3)
    history = replace(Story([*steady(-1, 2, took=0.15), *unsent]).history(), lateness=pressure(*shares))
    assert (unsent_share(history), AsPlanned().check(history, 0).verdict) == (1 / 3, "invalid")


@pytest.mark.parametrize(
    ("ending", "verdict"),
    [("", "pass"), (Ending.HUNG, "fail"), (Ending.FAILED, "fail"), (Ending.LEAKED, "invalid")],
)
def test_a_fault_must_end_as_planned(ending, verdict):
    history = Story([], faults=[replace(HEALED, ending=ending)]).history()
    assert FaultEffects(1).check(history, 0).verdict == verdict


@pytest.mark.parametrize(
    ("finding", "faults", "verdict"),
    [
        (outage(1, 3), [UNHEALED], "fail"),
        (outage(1, 5), [replace(UNHEALED, ending=Ending.HUNG)], "fail"),
        (outage(1, 4), [UNHEALED, replace(UNHEALED, healing_ns=s(9))], "invalid"),
        (outage(1, 3, ended=False), [UNHEALED], "invalid"),
        (outage(1, 3), [replace(fault(1), effective=None)], "invalid"),
    ],
)
def test_a_failed_heal_excuses_only_what_came_after_it(finding, faults, verdict):
    assert unless_unhealed(finding, Story([], faults=faults).history()).verdict == verdict


LOST = CheckResult("lost_writes", Verdict.FAIL, "", anomalies={"lost": 1})
MAY_LOSE = Expected(("lost_writes",), "replication is asynchronous")
MUST_LOSE = replace(MAY_LOSE, must=True)


@pytest.mark.parametrize(
    ("report", "expected", "verdict"),
    [
        (run_of("d", "fail", LOST), MAY_LOSE, "pass"),
        (run_of("d", "fail", LOST), replace(MAY_LOSE, anomalies=("lost",)), "pass"),
        (run_of("d", "fail"), MAY_LOSE, "fail"),
        (run_of("d", "invalid", LOST), MAY_LOSE, "invalid"),
        (
            run_of("d", "fail", LOST, CheckResult("fault_effects", Verdict.INVALID, "", obstacle="overload")),
            MAY_LOSE,
            "pass",
        ),
        (run_of("d", "pass", lateness={"too_busy": TOO_BUSY}), MUST_LOSE, "invalid"),
        (run_of("d", "pass", ops=OpCounts(100, 99, 0, 0, 1)), replace(MUST_LOSE, told="local"), "pass"),
    ],
)
def test_a_suite_excuses_a_run_only_for_the_expected_finding(report, expected, verdict):
    assert judged(report, expected).verdict == verdict
