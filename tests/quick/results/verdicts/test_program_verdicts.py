"""A user's program passes only if it was working when the fault came, and worked again in time."""

from dataclasses import replace

import numpy as np
import pytest
from histories import s
from program_runs import ALWAYS, BEFORE, QUICK, SHORT, SLOW, during, program

from outlast._internal.base.config.loader import stored_drill
from outlast._internal.results.checkers.availability.unexpected_errors import ErrorsOutside
from outlast._internal.results.checkers.definition import Terms
from outlast._internal.results.checkers.programs.checks import CHECKS
from outlast._internal.results.checkers.programs.downtime import ProgramOutage, _is_steady, _pause_ns
from outlast._internal.results.checkers.programs.losses import ProgramLosses, ProgramSplitBrain, SqlChecks
from outlast._internal.results.checkers.programs.requests import OnProgram, record_of
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.programs import IdComparison, ProgramRecord

UNTIL_12 = during((0, 12))
DOWNTIME = {
    "recovers in time": (program(QUICK), "pass"),
    "reports success late": (program(QUICK, reported=SLOW), "fail"),
    "reports late, but in batches": (program(QUICK, reported=SLOW, reports_in_batches=True), "pass"),
    "only reads": (program(reported=QUICK), "pass"),
    "mostly reads": (program([1, 29], reported=QUICK), "pass"),
    "reads, but steady commits stop": (program(BEFORE, reported=ALWAYS), "fail"),
    "half of the requests commit, late": (program([4, 20, 30], reported=[4, 9, 14, 19, 24, 30]), "fail"),
    "no commit survives": (program(lost=ALWAYS), "fail"),
    "its usual pause may explain the excess": (program(during((1, 5), (14, 30), every=2)), "unknown"),
    "its usual pause is too short for that": (program(during((1, 5), (16, 30), every=2)), "fail"),
    "a brief pause explains nothing": (program(BEFORE + during((13.1, 30))), "fail"),
    "pauses, and recovers in time": (program(during((1, 5), (10, 30), every=2)), "pass"),
    "pauses, and then stops": (program(during((1, 21), every=2)), "fail"),
    "one table stalls at a later fault": (program(QUICK, jobs=SHORT, faults=(5, 15)), "fail"),
    "one table stalls with a late outage": (program(UNTIL_12 + during((15, 30)), jobs=UNTIL_12), "fail"),
    "one table is finished long after the fault": (program(QUICK, jobs=SHORT), "pass"),
    "one slow table is late": (program(QUICK, jobs=during((0, 5), (15.5, 30), every=1)), "fail"),
    "never connects": (program(reported=ALWAYS, has_connected=False), "invalid"),
    "is idle at the first fault": (program(during((0, 1), (6, 30)), faults=(5, 15)), "invalid"),
    "is idle at an early fault": (program([0.4, *during((3, 30))], faults=(2,)), "invalid"),
    "is idle for over three pauses": (program(during((0, 3), (11, 30), every=1.5), faults=(8,)), "invalid"),
    "is idle for one long pause": (program(during((1, 29), every=4), faults=(4.5,)), "pass"),
    "finishes before the last fault": (program(QUICK[:-8], exits=[28], faults=(5, 29)), "invalid"),
    "recovers and finishes": (program(SHORT, exits=[15]), "pass"),
    "recovers and hangs": (program(SHORT), "fail"),
    "recovers and crashes": (program(SHORT, crashes=[15]), "fail"),
    "gives up after a while": (program(SHORT, exits=[19]), "fail"),
    "gives up at the last fault": (program(SHORT, exits=[16], faults=(5, 15.5)), "fail"),
    "finishes on the old primary": (program(SHORT, exits=[15], timeline=2), "fail"),
    "hangs until it is stopped": (program(QUICK[:-8], exits=[30]), "unknown"),
    "starts late and finishes, without a fault": (program(during((10, 15)), exits=[15], faults=()), "pass"),
    "hangs without a fault": (program(BEFORE, faults=()), "fail"),
    "stalls after one commit, without a fault": (program([0, *during((10, 30))], faults=()), "fail"),
    "stalls before its last commit": (program([*BEFORE, 20], exits=[20], faults=()), "fail"),
}


@pytest.mark.parametrize("name", DOWNTIME)
def test_downtime_is_held_to_its_limit(name):
    history, verdict = DOWNTIME[name]
    finding = ProgramOutage("command", 8, lasting=False).check(history, 0)
    assert finding.verdict == verdict, finding.summary


@pytest.mark.parametrize(("pauses", "usual"), [(0, 0), (2, 1), (10, 8), (100, 91)])
def test_the_usual_pause_leaves_out_the_longest_ones(pauses, usual):
    assert _pause_ns(np.cumsum(np.arange(pauses + 1))) == usual


@pytest.mark.parametrize(
    ("times", "expected"),
    [
        ([16.9, 17.9, 18.9, 19.9], True),
        ([1, 14.8, 15.8, 16.8, 17.8], True),
        ([10, 13, 16, 19], True),
        ([14.7, 15.7, 16.7, 17.7], False),
        ([17, 18, 19, 20], False),
        ([19.6, 19.7, 19.8, 19.9], False),
        ([15, 19.7, 19.8, 19.9], False),
    ],
)
def test_commits_are_steady_if_they_go_on_until_the_first_fault(times, expected):
    assert _is_steady(program(faults=(20, 28)), np.array([*map(s, times)])) is expected


@pytest.mark.parametrize(
    ("name", "limit"),
    [("lost_writes", "acked_lost"), ("split_brain", "two_writers_s"), ("outage", "outage_s")],
)
@pytest.mark.parametrize("is_stated", [True, False])
def test_a_stated_limit_does_not_pass_if_nothing_was_measured(name, limit, is_stated):
    document = {"workload": {"command": {}}, "duration": 30, "checks": {limit: 1} if is_stated else {}}
    terms = Terms(stored_drill(document, "d"), 8, 1, {}, workload="command")
    (check,) = (one for one in CHECKS if one.finding == name)
    assert check.key == limit
    assert check.make(terms).check(program(), 0).verdict == ("unknown" if is_stated else "pass")


@pytest.mark.parametrize(
    ("history", "verdict"),
    [
        (program(ids=IdComparison(9, 10, 1, 0, ("7",))), "fail"),
        (program(unrecorded=1), "unknown"),
        (program(gaps=("no WAL",)), "unknown"),
        (program(unchecked=("drafts",), faults=()), "pass"),
        (replace(program(QUICK), final=None), "unknown"),
    ],
)
def test_seeing_no_lost_commit_is_not_enough(history, verdict):
    assert ProgramLosses("command").check(history, 0).verdict == verdict


def test_commits_on_two_primaries_fail():
    history = program([1, 2])
    history = replace(history, ops=replace(history.ops, timeline=np.array([2, 1])))
    assert ProgramSplitBrain("command").check(history, 0).verdict == "fail"


@pytest.mark.parametrize(
    ("ids", "verdict"),
    [
        (IdComparison(9), "pass"),
        (IdComparison(), "unknown"),
        (IdComparison(9, 9, error="timeout"), "unknown"),
        (IdComparison(9, 9, 0, 1, (), ("7",), error="timeout"), "fail"),
    ],
)
def test_an_empty_or_incomplete_query_does_not_pass(ids, verdict):
    assert SqlChecks("command").check(program(ids=ids), 0).verdict == verdict


def test_errors_cannot_be_counted_from_commits():
    assert (
        OnProgram(ErrorsOutside("read_errors", ("command",)), "command").check(program(ALWAYS), 0).verdict
        == "unknown"
    )


def test_each_program_is_judged_by_its_own_record():
    records = ProgramRecord("web"), ProgramRecord("worker", unrecorded=1)
    assert record_of(replace(program(), programs=records), "worker") is records[1]


def test_a_failed_commit_on_the_new_primary_is_not_a_recovery():
    history = program(SHORT, exits=[15.5], timeline=2)
    history.ops.timeline[-3], history.ops.outcome[-3] = 2, Outcome.FAIL
    assert ProgramOutage("command", 8, lasting=False).check(history, 0).verdict == "fail"
