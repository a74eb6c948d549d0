"""A program has recovered only when all that it kept doing before the fault is back."""

from dataclasses import replace

import pytest
from histories import s
from histories import seen as observed
from program_runs import BEFORE, QUICK, during, program

from outlast._internal.results.checkers.programs.downtime import ProgramOutage
from outlast._internal.results.checkers.programs.losses import SqlChecks
from outlast._internal.results.history.programs import IdComparison
from outlast._internal.results.history.steady_state import (
    ErrorSeries,
    PartKind,
    ProgramPart,
    SocketWait,
    SteadyState,
)

WRITABLE = tuple(map(s, during((0, 5), (10, 30), every=1)))


def part(kind, times, count=0):
    return ProgramPart(PartKind(kind), "x", tuple(map(s, times)), count)


def wait(since, until, opened=0, is_unanswered=False):
    return SocketWait("app", "n2", s(opened), s(since), s(until), is_unanswered)


def errors(since, until, message='prepared statement "claim" does not exist'):
    return ErrorSeries("n1", message, s(since), s(until), until - since + 1, s(until + 3))


def run(*seen, orders=QUICK, proxy_hosts=(), **record):
    """Return a run with a fault at 5 s, after which the cluster is back at 10 s."""
    state = SteadyState(
        s(-60),
        tuple(found for found in seen if isinstance(found, ProgramPart)),
        tuple(found for found in seen if isinstance(found, SocketWait)),
        connections=8,
        proxy_hosts=proxy_hosts,
        errors=tuple(found for found in seen if isinstance(found, ErrorSeries)),
    )
    return program(orders, steady_state=state, writable_ns=WRITABLE, **record)


def outage(history, limit=12):
    return ProgramOutage("command", limit, lasting=False).check(history, 0)


READ_ONLY = "cannot execute INSERT in a read-only transaction"
LOCK_IS_BACK = part("lock", QUICK, 1)
PARTS = {
    "a process reconnects": ([part("queries", QUICK)], "pass", None),
    "a process never reconnects": ([part("queries", BEFORE)], "fail", "never-reconnected"),
    "a process is late": ([part("queries", BEFORE + during((20, 30)))], "fail", "slow-to-recover"),
    "a process is late within the limit": ([part("queries", BEFORE + during((16, 30)))], "pass", None),
    "processes exit": ([part("processes", BEFORE, 4)], "fail", "exited"),
    "a listener is gone": ([part("listen", BEFORE, 1)], "fail", "lost-listen"),
    "a lock is not taken again": ([part("lock", BEFORE, 1)], "fail", "lost-lock"),
    "a lock excuses no process": ([part("queries", BEFORE), LOCK_IS_BACK], "fail", "never-reconnected"),
    "threads die": ([part("connections", during((-5, 5)), 8)], "fail", "never-reconnected"),
    "a spike at start-up may have ended": ([part("connections", BEFORE, 8)], "unknown", None),
    "reads are published late": ([part("reads", BEFORE + during((20, 30)))], "pass", None),
    "it may have died down": ([part("queries", [-5, -4, -3, -2, 1])], "unknown", None),
    "notifications stop": ([part("listen", QUICK, 1), part("notifications", BEFORE)], "fail", "lost-listen"),
    "it happened once": ([part("queries", [4])], "pass", None),
    "it had finished": ([part("queries", during((0, 2)))], "pass", None),
    "a slow reader is overdue by the limit": ([part("queries", [-6, -1, 4])], "fail", "never-reconnected"),
    "it was seen twice": ([part("queries", [1, 4])], "unknown", None),
    "a query keeps failing": ([errors(11, 30)], "fail", "repeats-error"),
    "a query fails for a while": ([errors(11, 15)], "pass", None),
    "a query fails twice": ([errors(29, 30)], "pass", None),
    "a query has just begun to fail": ([errors(25, 30)], "unknown", None),
    "a process stays on a standby": ([errors(7, 30, READ_ONLY)], "fail", "stays-on-read-only"),
    "a standby refuses LISTEN": (
        [part("listen", BEFORE, 1), errors(7, 7, "cannot execute LISTEN during recovery")],
        "fail",
        "stays-on-read-only",
    ),
    "a connection waits to the end": ([wait(5, 30)], "fail", "waits-for-dead-host"),
    "a connection times out": ([wait(5, 15)], "pass", None),
    "a connection still waits, within the limit": ([wait(22, 30)], "unknown", None),
    "a new connection gets no answer": ([wait(6, 30, 6, True)], "fail", "waits-for-dead-host"),
    "a new connection waits for a lock": ([wait(11, 30, opened=11)], "pass", None),
    "a connection has always waited for a lock": ([wait(0, 30)], "pass", None),
}


@pytest.mark.parametrize("name", PARTS)
def test_each_part_must_come_back(name):
    seen, verdict, cause = PARTS[name]
    finding = outage(run(*seen))
    assert (finding.verdict, finding.cause and finding.cause.rule) == (verdict, cause and f"program-{cause}")


def test_a_live_proxy_that_took_the_request_is_to_blame_for_the_wait():
    assert outage(run(wait(5, 30), proxy_hosts=("n2",))).cause.rule == "proxy-keeps-program-waiting"


def test_the_downtime_is_that_of_the_last_part():
    finding = outage(run(part("listen", BEFORE + during((16, 30)), 1)))
    assert finding.value == pytest.approx(11, abs=0.1)
    assert "LISTEN on x" in finding.summary and "within 1 s" not in finding.summary


def test_errors_that_come_and_go_after_the_recovery_are_not_downtime():
    assert outage(run(errors(15, 24))).value == pytest.approx(5)


def test_inserts_do_not_stand_in_for_deletes_from_the_same_table():
    history = run(jobs=BEFORE, changes=(("insert jobs",), ("delete jobs",)))
    assert "(deletes from jobs) never recovered" in outage(history).summary


def test_the_connections_that_wait_are_counted():
    assert "7 of 8 connections waiting for n2" in outage(run(*[wait(5, 30)] * 7)).summary
    assert "(10 connections waiting for n2" in outage(run(*[wait(5, 30)] * 10)).summary


def test_a_wait_that_only_the_healing_ends_counts_from_the_fault():
    history = run(wait(12, 20))
    assert outage(history).verdict == "pass"
    healed = replace(history.faults[0], healing_ns=s(20), healed_ns=s(20))
    assert outage(replace(history, faults=(healed,))).verdict == "fail"


@pytest.mark.parametrize(("after", "verdict"), [([17, 24], "pass"), ([], "fail")])
def test_a_rare_job_must_work_when_it_is_next_due(after, verdict):
    assert outage(run(orders=[-11, -4, 3, *after]), limit=8).verdict == verdict


@pytest.mark.parametrize(("seen", "cause"), [([LOCK_IS_BACK], "lost-lock"), ([], "retried-commit")])
def test_a_duplicate_is_blamed_on_a_released_lock_before_a_retry(seen, cause):
    ids = IdComparison(stored=9, duplicated=1, first_duplicated=("7",))
    assert SqlChecks("command").check(run(*seen, ids=ids), 0).cause.rule == f"program-{cause}"


@pytest.mark.parametrize(
    ("queries", "words", "advice"),
    [
        ([part("queries", QUICK)], "stayed connected to n1", "Accept only connections"),
        ([part("queries", BEFORE)], "kept opening new connections to n1", "Your program does reconnect"),
        ([], "kept using n1", "Connect by name"),
    ],
)
def test_a_session_that_stays_on_a_standby_differs_from_new_connections_to_it(queries, words, advice):
    cause = outage(run(errors(12, 30, READ_ONLY), *queries, orders=BEFORE)).cause
    assert words in cause.sentence
    assert cause.remedy.startswith(advice)


def test_a_primary_that_refuses_writes_is_not_called_a_standby():
    history = run(errors(12, 30, READ_ONLY), orders=BEFORE)
    cause = outage(replace(history, observations=(observed(10, "n1", "primary", 2),))).cause
    assert (cause.rule, "standby" in cause.sentence) == ("program-repeats-error", False)


@pytest.mark.parametrize(
    ("printed", "reconnects"),
    [
        ('connection to server at "172.28.0.11", port 5432 failed: session is read-only', True),
        ("Error: connect ECONNREFUSED 172.28.0.11:5432", True),
        ("connection timeout expired", True),
        ("Error: connect ECONNREFUSED 127.0.0.1:6379", False),
        ("OperationalError: the connection is closed", False),
    ],
)
def test_a_program_that_keeps_reconnecting_is_not_advised_to_reconnect(printed, reconnects):
    history = run(part("queries", BEFORE), orders=BEFORE, printed_errors=(errors(12, 30, printed),))
    assert outage(history).cause.remedy.startswith("Your program does reconnect") == reconnects
