"""Histories on either side of the rules that decide a checker's verdict."""

from dataclasses import replace

import numpy as np
import pytest
from histories import Row, Story, content, fault, refused, s, seen, steady

from outlast._internal.results.checkers.availability.outage import Outage, availability
from outlast._internal.results.checkers.combined import Combined
from outlast._internal.results.checkers.durability.lost_writes import LostWrites
from outlast._internal.results.checkers.durability.replicas_equal import ReplicasEqual
from outlast._internal.results.checkers.durability.split_brain import SplitBrain, two_writers
from outlast._internal.results.history.connections import ConnectionAttempt
from outlast._internal.results.history.op import Outcome


def down(from_s, until_s, *faults):
    """Return a run of 10 s with one outage. Writes take no time, so its length is exact."""
    rows = [*steady(0, from_s, took=0), *refused(from_s, until_s), *steady(until_s, 10, start=100, took=0)]
    return Story(rows, faults=list(faults)).history()


def probed(history, marks):
    """Add one new connection a second: + committed, - refused, ! the probe itself failed."""
    outcomes = {"+": "committed", "-": "refused", "!": "probe-failed"}
    attempts = (ConnectionAttempt(s(at), s(at), outcomes[mark]) for at, mark in enumerate(marks))
    return replace(history, connections=tuple(attempts))


def partitioned(history):
    """Move the values from 1000 on to a second partition."""
    partition = (history.ops.value >= 1000).astype(np.int64)
    values = history.final.values["append"]
    final = replace(history.final, values={"append": values, "append@0": values, "append@1": values})
    return replace(history, ops=replace(history.ops, key=partition, process=partition), final=final)


def held(from_s, until_s, name="host_power_off"):
    return replace(fault(from_s, name), healed_ns=s(until_s))


def test_a_write_acknowledged_as_the_final_read_begins_must_be_there():
    assert LostWrites().check(Story([Row(1, 9, took=2)], values=[]).history(), 0).verdict == "fail"


@pytest.mark.parametrize(("limit", "verdict"), [(0, "fail"), (1, "pass")])
def test_lost_local_commits_have_their_own_limit(limit, verdict):
    history = Story([Row(1, 1), Row(2, 2, outcome=Outcome.LOCAL)]).history()
    assert LostWrites(local_limit=limit).check(history, 0).verdict == verdict


@pytest.mark.parametrize(("limit", "verdict"), [(1.9, "fail"), (2, "pass")])
def test_split_brain_is_held_to_a_limit_above_zero(limit, verdict):
    history = Story([Row(1, 1, node="n2", timeline=2), Row(2, 2), Row(3, 3, took=1)]).history()
    assert SplitBrain(limit=limit).check(history, 0).verdict == verdict
    assert [(one.node, one.start_ns, one.end_ns) for one in two_writers(history)] == [("n1", s(2), s(4))]


@pytest.mark.parametrize(
    "writers",
    [
        [("n2", 2), ("n1", 1), ("n3", 3)],
        [("n2", 1), ("n1", 0), ("n2", 1)],
        [("n1", 1), ("n2", 1)],
    ],
    ids=["before-a-second-failover", "without-a-timeline", "on-one-timeline"],
)
def test_a_single_write_on_a_second_primary_is_split_brain(writers):
    rows = [Row(at, at, node=node, timeline=timeline) for at, (node, timeline) in enumerate(writers)]
    assert SplitBrain().check(Story(rows).history(), 0).verdict == "fail"


LEFT_DOWN = replace(held(1, 2), left_down=("n3",))
NEVER_HEALED = replace(fault(1, target="n3"), permanent=True)


@pytest.mark.parametrize(
    ("read", "faults", "verdict"),
    [
        (["n1"], [LEFT_DOWN], "pass"),
        (["n1"], [held(1, 2), NEVER_HEALED], "unknown"),
        (["n1", "n2"], [LEFT_DOWN], "invalid"),
    ],
)
def test_a_node_that_is_left_out_does_not_excuse_an_empty_comparison(read, faults, verdict):
    rows = refused(0, 1) if len(read) > 1 else steady(0, 1)
    story = Story(rows, None, faults, [seen(0, "n3", "standby", 1)], tuple(map(content, read)))
    assert ReplicasEqual().check(story.history(), 0).verdict == verdict


@pytest.mark.parametrize(("limit", "verdict"), [(2.999, "fail"), (3, "pass")])
def test_the_downtime_limit_is_exact(limit, verdict):
    assert Outage(limit=limit).check(down(2, 5), 0).verdict == verdict


def test_an_outage_over_the_limit_fails_even_without_a_final_read():
    assert Outage(limit=2).check(replace(down(2, 5), final=None), 0).verdict == "fail"


def test_a_history_without_a_start_and_an_end_is_judged_from_its_first_write_to_its_last():
    for rows in ([Row(1, 0), Row(2, 1, took=3), Row(3, 5)], [Row(1, 0), Row(2, 1), Row(3, 2, took=3)]):
        history = replace(Story(rows).history(), start_ns=0, end_ns=0)
        assert Outage(limit=2).check(history, 0).verdict == "fail"


def test_a_run_without_writes_does_not_pass():
    history = Story([]).history()
    assert (Outage(limit=2).check(history, 0).verdict, availability(history)) == ("invalid", 0)


def test_writes_that_fail_just_before_the_end_leave_the_outage_open():
    history = Story([*steady(0, 10, every=1), *refused(9.9, 10)]).history()
    assert Outage(limit=5).check(history, 0).verdict == "unknown"


@pytest.mark.parametrize(
    ("end_s", "limit", "verdict"), [(11, 5, "pass"), (11.5, 5, "unknown"), (11, 1.5, "fail")]
)
def test_a_program_may_end_with_two_of_its_usual_pauses(end_s, limit, verdict):
    history = Story(steady(0, 10, every=1), end=end_s).history()
    assert Outage(limit=limit, lasting=False).check(history, 0).verdict == verdict


@pytest.mark.parametrize(("acks", "end_s"), [(2, 2.1), (3, 4.6)])
def test_a_partition_that_is_down_at_the_end_leaves_the_outage_open(acks, end_s):
    failing = [*steady(0, acks, start=1000, every=1), Row(2000, acks - 0.5, outcome=Outcome.FAIL)]
    history = Story([*steady(0, end_s), *failing], end=end_s).history()
    assert Outage(limit=5).check(partitioned(history), 0).verdict == "unknown"


def test_a_partition_is_down_from_the_first_write_that_waits():
    history = Story([*steady(0, 10), Row(1000, 1, took=4), Row(1001, 2, took=3)]).history()
    assert Outage(limit=3.5).check(partitioned(history), 0).verdict == "fail"


def test_several_workloads_report_the_one_that_is_closest_to_its_limit():
    assert Combined({"a": Outage(limit=9), "b": Outage(limit=4)}).check(down(2, 5), 0).limit == 4


@pytest.mark.parametrize(
    ("history", "marks", "limit", "verdict", "value"),
    [
        (down(2, 4.5), "++----++++", 2.8, "fail", 3),
        (down(2, 4.5), "++----++++", 3, "pass", 2.5),
        (down(2, 7), "++----++++", 2, "fail", 5),
        (down(2, 3), "++----++++", None, "pass", 3),
        (down(2, 3, fault(1), fault(8)), "++----++++", 2, "fail", 3),
        (down(7, 8, fault(7)), "++----++++", 2, "pass", 1),
        (down(2, 3), "+++!++++++", 2, "unknown", 1),
    ],
)
def test_the_limit_also_holds_for_new_connections(history, marks, limit, verdict, value):
    finding = Outage(limit=limit).check(probed(history, marks), 0)
    assert (finding.verdict, finding.value) == (verdict, value)


def test_a_refusal_counts_from_the_instant_of_the_last_commit():
    history = probed(down(2, 3), "++----++++")
    first, second, *rest = history.connections
    history = replace(history, connections=(first, second._replace(end_ns=s(2)), *rest))
    assert Outage(limit=2.5).check(history, 0).verdict == "fail"


@pytest.mark.parametrize(
    ("history", "per_fault", "verdict", "limit"),
    [
        (down(1, 7, held(1, 2), held(4, 5, "net_partition")), True, "pass", 7),
        (down(1, 7, held(1, 2), held(4, 5)), False, "fail", 4),
        (down(1, 7, held(1, 2), held(4, 5), held(9, 10)), True, "pass", 7),
        (down(1, 7, held(1, 2), held(4, 5), held(7, 8)), True, "pass", 7),
        (down(1, 4, held(1, 2), held(3, 4)), True, "pass", 4),
        (down(1, 5.5, held(1, 2, "cpu_starve")), True, "fail", 4),
        (probed(down(1, 2, held(1, 2), held(7, 8)), "+--------+"), True, "fail", 4),
    ],
)
def test_only_a_further_fault_during_the_outage_extends_a_limit_per_fault(history, per_fault, verdict, limit):
    finding = Outage(limit=4, per_fault=per_fault).check(history, 0)
    assert (finding.verdict, finding.limit) == (verdict, limit)
