"""A stall of this machine's disk explains as much as it lasted, and a brief pause is not an error."""

from dataclasses import replace

import pytest
from histories import Story, fault, refused, s, steady

from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.checkers.availability.unexpected_errors import ErrorsOutside
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.disk_stalls import invalidate_if_disk_stalled
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.op import UNSENT, Outcome


def paused(*periods, error=UNSENT):
    """Return 40 s of writes, of which those in the periods failed."""
    rows = steady(0, 40)
    for index, row in enumerate(rows):
        if any(since <= row.at < until for since, until in periods):
            rows[index] = replace(row, outcome=Outcome.FAIL, error=error)
    return replace(Story(rows).history(), end_ns=s(40))


def write_errors(history):
    return ErrorsOutside("write_errors", ("append",)).check(history, 0)


def judged(finding, history, *periods):
    stalls = tuple((s(until), until - since) for since, until in periods)
    history = replace(history, lateness=Lateness(disk_stalls=stalls))
    return invalidate_if_disk_stalled(finding, history, model_s=20)


@pytest.mark.parametrize(
    ("periods", "error", "verdict"),
    [
        ([(2, 2.5)], UNSENT, "pass"),
        ([(2, 2.5), (15, 15.5), (30, 30.5)], UNSENT, "pass"),
        ([(2, 2.5), (5, 5.5), (8, 8.5)], UNSENT, "fail"),
        ([(2, 3.5)], UNSENT, "fail"),
        ([(38, 40)], UNSENT, "fail"),
        ([(2, 2.1)], "server closed the connection unexpectedly", "fail"),
        ([(2, 2.1)], "not sent: no client is connected", "fail"),
    ],
)
def test_only_a_brief_isolated_pause_is_not_an_error(periods, error, verdict):
    assert write_errors(paused(*periods, error=error)).verdict == verdict


def test_the_operations_of_a_brief_pause_are_reported():
    assert write_errors(paused((2, 2.5))).summary.endswith("5 were not sent during pauses of less than 1 s")


def test_a_long_hang_is_an_error_even_if_few_operations_were_dropped():
    rows = [
        *steady(0, 3),
        *steady(5, 5.1, start=50, outcome=Outcome.FAIL, error=UNSENT),
        *steady(6, 10, start=60),
    ]
    assert write_errors(Story(rows).history()).verdict == "fail"


@pytest.mark.parametrize(
    ("error", "stall", "verdict"),
    [(UNSENT, (4.9, 8), "invalid"), (UNSENT, (5, 6), "fail"), ("connection reset", (4.9, 8), "fail")],
)
def test_a_stall_explains_only_as_many_unsent_operations_as_were_due(error, stall, verdict):
    history = paused((5, 8), error=error)
    assert judged(write_errors(history), history, stall).verdict == verdict


@pytest.mark.parametrize(
    ("stall", "verdict"), [((4, 6.5), "invalid"), ((4, 5), "fail"), ((0, 2.5), "fail"), ((7.5, 10), "fail")]
)
def test_downtime_is_explained_only_by_stalls_between_its_start_and_its_limit(stall, verdict):
    history = Story([*steady(0, 3), *refused(3, 9), *steady(9, 10, start=100)], faults=[fault(3)]).history()
    assert judged(Outage(limit=4).check(history, 0), history, stall).verdict == verdict


def test_no_stall_explains_an_outage_that_never_ends():
    history = Story([*steady(0, 3), *refused(3, 10)], faults=[fault(3)]).history()
    assert judged(Outage(limit=4).check(history, 0), history, (3, 10)).verdict == "fail"


@pytest.mark.parametrize(
    ("name", "value", "limit", "stalled_s", "verdict"),
    [
        ("availability", 0.8, 0.9, 8, "invalid"),
        ("availability", 0.8, 0.9, 2, "fail"),
        ("throughput", 8, 9, 8, "invalid"),
        ("throughput", 4, 9, 8, "fail"),
        ("unplanned_promotions", 1, 0, 8, "invalid"),
        ("unplanned_promotions", 1, 0, 2, "fail"),
        ("leader_changes", 0, 1, 8, "fail"),
        ("lost_writes", 1, 0, 8, "fail"),
        ("split_brain", 0.1, 0, 8, "fail"),
    ],
)
def test_each_kind_of_limit_is_compared_with_the_length_of_the_stall(name, value, limit, stalled_s, verdict):
    finding = Finding(name, Verdict.FAIL, "missed", value=value, limit=limit, at_least=value < limit)
    assert judged(finding, paused((5, 13)), (5, 5 + stalled_s)).verdict == verdict
