"""The verdict on a program, from its commits. The fault begins at 5 s, and the cluster is back at 10 s."""

from dataclasses import replace

import pytest

from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.application.commits import Ack, Transaction
from outlast._internal.postgres.application.recorded import with_commits
from outlast._internal.postgres.application.tables import Author, Written
from outlast._internal.postgres.application.watch import Measured
from outlast._internal.results.checkers.programs.downtime import ProgramOutage
from outlast._internal.results.checkers.programs.losses import ProgramLosses, SqlChecks
from outlast._internal.results.history.history import FaultRecord, FinalRead, History
from outlast._internal.results.history.programs import IdComparison, Invariant, ProgramRecord
from outlast._internal.results.history.sketch import sketch


def ns(seconds):
    return int((100 + seconds) * 1e9)


def commits(start_s, end_s, table="orders", ack=Ack.YES, survived=True, author=Author.PROGRAM):
    times = range(ns(start_s), ns(end_s), 10**8)
    return [Transaction("n1", 1, 0, 1, Written(author, (table,)), at, at + 1, ack, survived) for at in times]


def history_of(transactions, **record):
    fault = FaultRecord("net_partition", ("n1",), ns(5), ns(5), ns(5), ns(11), True, "")
    history = History(sketch(""), (fault,), (), FinalRead("n2", 2, 0, 0, {}, ()), ns(0), ns(30))
    probes = commits(0, 5, author=Author.PROBE) + commits(10, 30, author=Author.PROBE)
    config = WorkerConfig("command", "", "", 1, "command")
    history = with_commits(
        history,
        config,
        ProgramRecord("command", True, ids=record.get("ids")),
        Measured(transactions + probes, 0, []),
    )
    return replace(history, programs=(replace(history.programs[0], **record),))


BEFORE, SOUND = commits(0, 5), commits(0, 5) + commits(10, 30)
LOST, DOUBTFUL = commits(5, 7, "jobs", survived=False), commits(7, 7.05, ack=Ack.UNCERTAIN, survived=False)


@pytest.mark.parametrize(
    ("transactions", "record", "limit", "verdict", "value"),
    [
        (SOUND, {}, 0, "pass", 0),
        (SOUND + commits(5, 6, ack=Ack.NO, survived=False), {}, 0, "pass", 0),
        (SOUND + LOST, {}, 19, "fail", 20),
        (SOUND + LOST, {}, 20, "pass", 20),
        (SOUND + LOST + DOUBTFUL, {}, 20, "unknown", 20),
        (SOUND + DOUBTFUL, {"ids": IdComparison(9, 9)}, 0, "pass", 0),
        (SOUND + DOUBTFUL, {"ids": IdComparison(9, 0)}, 0, "unknown", 0),
        (SOUND, {"ids": IdComparison(9, 10, 1, 0, ("7",))}, 0, "fail", 1),
        (SOUND, {"unrecorded": 1}, 0, "unknown", 0),
        (SOUND, {"gaps": ("no WAL",)}, 0, "unknown", 0),
        ([], {"unchecked": ("drafts",)}, 0, "unknown", None),
    ],
)
def test_a_pass_needs_every_commit_accounted_for(transactions, record, limit, verdict, value):
    finding = ProgramLosses("command", limit).check(history_of(transactions, **record), 0)
    assert (finding.verdict, finding.value) == (verdict, value)


@pytest.mark.parametrize(
    ("transactions", "verdict", "value", "text"),
    [
        (SOUND + LOST, "pass", 5, "within 1 s of the cluster"),
        (BEFORE + commits(19, 30), "fail", 14, "recovered 9.0 s later than the cluster"),
        (BEFORE + LOST, "fail", 25, "your program never recovered"),
        (SOUND + commits(0, 5, "jobs"), "fail", 25, "(writes to jobs) never recovered"),
        (SOUND + commits(0, 5, "jobs")[::10], "fail", 25, "(writes to jobs) never recovered"),
        (SOUND + commits(0, 4, "backfill"), "pass", 5, "within 1 s"),
        (commits(-1, 0) + commits(12, 30), "invalid", None, "had committed nothing for 5.0 s"),
    ],
)
def test_downtime_comes_from_surviving_commits(transactions, verdict, value, text):
    finding = ProgramOutage("command", 8, lasting=False).check(history_of(transactions), 0)
    assert (finding.verdict, finding.value) == (verdict, value) and text in finding.summary


@pytest.mark.parametrize(
    ("record", "verdict"),
    [
        ({"ids": IdComparison(9, 9), "invariants": (Invariant("a", True),)}, "pass"),
        ({"ids": IdComparison(9, 9, 0, 1, (), ("7",))}, "fail"),
        ({"ids": IdComparison(9, 0)}, "unknown"),
        ({"ids": IdComparison(error="no such table")}, "unknown"),
        ({"invariants": (Invariant("a", True), Invariant("b", False))}, "fail"),
        ({"invariants": (Invariant("a", None),)}, "unknown"),
        ({}, "unknown"),
    ],
)
def test_a_query_that_proves_nothing_does_not_pass(record, verdict):
    assert SqlChecks("command", expects_ids=True).check(history_of(SOUND, **record), 0).verdict == verdict


def test_ids_settle_uncertain_commits_only_for_the_rows_that_they_cover():
    assert history_of(SOUND, ids=IdComparison(9, 9)).programs[0].unchecked == ()
    (unchecked,) = history_of(SOUND + DOUBTFUL, ids=IdComparison(9, 9)).programs[0].unchecked
    assert "stored_ids does not cover" in unchecked


def test_responses_settle_uncertain_commits_only_if_all_were_compared():
    history = history_of(SOUND + DOUBTFUL, ids=IdComparison(9, 9, is_partial=True))
    assert ProgramLosses("command").check(history, 0).verdict == "unknown"


@pytest.mark.parametrize(
    ("transactions", "answered_s", "window"),
    [
        (SOUND + DOUBTFUL, (7, 7), (7, 7)),
        (SOUND + LOST, (6, 6.5), (5, 6.9)),
        (SOUND + LOST, (6, 25), (6, 25)),
    ],
)
def test_the_period_of_a_loss_covers_the_successes_without_rows(transactions, answered_s, window):
    ids = IdComparison(9, 11, 2, 0, ("7", "8"), missing_between_ns=tuple(map(ns, answered_s)))
    details = ProgramLosses("command").check(history_of(transactions, ids=ids), 0).evidence[0].details
    assert (details["lost_from_s"], details["lost_until_s"]) == pytest.approx(window)
