"""Which samples show a process at work. The fault is at 10 s."""

import pytest
from histories import s

from outlast._internal.postgres.application.process_work import ProcessWork


def connections(process, count, replies, opened=0, pid=1):
    usual = {"process": process, "opened_ns": s(opened), "waits_since_ns": 0, "is_unanswered": False}
    return [{**usual, "replies": replies, "pid": pid, "inode": (pid, number)} for number in range(count)]


def working_at_the_end(before, after, locks=0):
    work = ProcessWork()
    for sample in range(1, 61):
        work.add({"at_ns": s(sample / 2), "connections": before if sample < 20 else after})
    return {(part.kind, part.name): s(30) in part.times_ns for part in work.parts(0, s(10), locks)}


@pytest.mark.parametrize(
    ("count", "replies", "is_back"),
    [(8, 10, True), (2, 40, True), (8, 1, True), (4, 10, False), (1, 10, False)],
    ids=["as before", "a smaller pool", "a slower machine", "half of the threads", "one thread"],
)
def test_a_process_needs_its_connections_or_its_rate(count, replies, is_back):
    found = working_at_the_end(connections("app", 8, 10), connections("app", count, replies, opened=12))
    assert found == {("queries", "app"): True, ("connections", "app"): is_back}


@pytest.mark.parametrize(("locks", "is_excused"), [(1, True), (0, False)])
def test_a_leader_may_disconnect_when_another_process_takes_over(locks, is_excused):
    found = working_at_the_end(connections("a", 1, 1), connections("b", 1, 1, opened=12), locks)
    assert found["queries", "a"] is is_excused


def test_a_leader_must_reconnect_if_its_rivals_stay_connected():
    before = connections("a", 1, 1) + connections("b", 1, 0)
    assert not working_at_the_end(before, connections("b", 1, 1, opened=12), locks=1)["queries", "a"]


def test_a_pool_that_refills_is_not_work():
    assert not working_at_the_end(connections("a", 1, 5), connections("a", 2, 0, opened=12))["queries", "a"]


@pytest.mark.parametrize(("replies", "is_back"), [(5, False), (10, True)])
def test_processes_of_one_name_must_all_work_unless_the_others_take_over(replies, is_back):
    before = connections("app", 1, 5, pid=1) + connections("app", 1, 5, pid=2)
    after = connections("app", 1, replies, 12, pid=1) + connections("app", 1, 0, 12, pid=2)
    assert working_at_the_end(before, after)["workers", "app"] is is_back


def test_one_burst_does_not_bring_dead_threads_back():
    work = ProcessWork()
    for sample in range(1, 61):
        after = connections("app", 1, 500 if sample == 30 else 10, opened=12)
        work.add({"at_ns": s(sample / 2), "connections": connections("app", 8, 10) if sample < 20 else after})
    (part,) = [part for part in work.parts(0, s(10), 0) if part.kind == "connections"]
    assert part.times_ns[-1] < s(12)


def test_a_pool_may_shrink_after_a_spike_that_ended_just_before_the_fault():
    spike, calm = connections("app", 8, 10), connections("app", 8, 0)[1:] + connections("app", 1, 3)
    work = ProcessWork()
    for sample in range(1, 20):
        work.add({"at_ns": s(sample / 2), "connections": spike if sample < 18 else calm})
    assert [part.kind for part in work.parts(0, s(10), 0)] == ["queries"]
