"""The downtime of a web service. The fault begins at 5 s, the cluster is back at 10 s, and the limit is 8 s."""

from dataclasses import replace

import pytest

from outlast._internal.results.checkers.programs.http_downtime import ServiceOutage
from outlast._internal.results.history.history import FaultRecord, FinalRead, History
from outlast._internal.results.history.http import last_steady_ns
from outlast._internal.results.history.op import ABANDONED, Outcome
from outlast._internal.results.history.programs import ProgramRecord
from outlast._internal.results.history.reading import read_recent
from outlast._internal.results.history.recorder import Recorder
from outlast._internal.results.history.steady_state import PartKind, ProgramPart, SteadyState

ERRORS = {"e": "HTTP 500", "t": "timeout", "a": ABANDONED}
TOOK_NS = {"t": 5 * 10**9, "s": 2 * 10**9}
BEFORE, DOWN = "." * 50, "e" * 50
SOUND = BEFORE + DOWN + "." * 200


def ns(seconds):
    return int((100 + seconds) * 1e9)


@pytest.fixture
def history_of(tmp_path):
    def make(*stories, reported=""):
        """A story for each URL, with one letter a request and ten a second.

        A dot is a success, s is a slow one, and w still waits.
        """
        with Recorder(tmp_path / "ops", clients=1000) as recorder:
            function = recorder.function("command")
            for key, story in [*enumerate(stories), (None, reported)]:
                for number, letter in enumerate(story):
                    at_ns = ns(number / 10) + 1
                    recorder.invoke(number, function, number, at_ns, key)
                    if letter != "w":
                        tag = recorder.tag(
                            Outcome.OK if letter in ".s" else Outcome.INFO, error=ERRORS.get(letter, "")
                        )
                        recorder.complete(number, tag, 0, at_ns + TOOK_NS.get(letter, 10**6))
            ops = read_recent([tmp_path / "ops"], 0)
        end_s = max(map(len, stories)) / 10
        record = ProgramRecord(
            "command",
            writable_ns=tuple(ns(at / 2) for at in range(int(2 * end_s)) if not 10 < at < 20),
            requests=tuple(f"GET /{key}" for key in range(len(stories))),
        )
        fault = FaultRecord("net_partition", ("n1",), ns(5), ns(5), ns(5), ns(11), True, "")
        final = FinalRead("n2", 2, 0, 0, {}, ())
        return History(ops, (fault,), (), final, ns(0), ns(end_s), programs=(record,))

    return make


def checked(history):
    return ServiceOutage("command", 8, lasting=False).check(history, 0)


@pytest.mark.parametrize(
    ("stories", "verdict", "seconds", "text"),
    [
        ([SOUND], "pass", 5, "within 1 s of the cluster"),
        ([BEFORE + DOWN + "." * 20], "pass", 5, "within 1 s of the cluster"),
        ([BEFORE + DOWN + "." * 100 + "e" + "." * 99], "pass", 5, "within 1 s of the cluster"),
        ([BEFORE + DOWN + "." * 195 + "a...."], "pass", 5, "within 1 s of the cluster"),
        ([BEFORE + DOWN + "eee." * 50], "fail", 25, "GET /0: 200 of 250 requests failed (HTTP 500: 200)"),
        ([BEFORE + DOWN + "ttt." * 38 + "aaa." * 12], "fail", 25, "timeout: "),
        ([BEFORE + DOWN + ("e" + "." * 19) * 10], "fail", 25, "never recovered"),
        ([BEFORE + DOWN + ".eee" * 25 + "." * 100], "fail", 15, "recovered 10.0 s later than the cluster"),
        ([SOUND, BEFORE + "e" * 250], "fail", 25, "GET /1: 250 of 250 requests failed"),
        (["." * 300, SOUND], "pass", 5, "within 1 s of the cluster"),
        (["....e" * 60], "unknown", None, "was not steady before the fault either"),
        (["." * 300], "unknown", 0, "may not use the primary"),
        ([SOUND, SOUND[:200]], "invalid", None, "Outlast stopped sending GET /1"),
    ],
)
def test_each_url_is_down_until_it_succeeds_steadily(history_of, stories, verdict, seconds, text):
    finding = checked(history_of(*stories))
    assert (finding.verdict, finding.value and round(finding.value)) == (verdict, seconds), finding.summary
    assert text in finding.summary


@pytest.mark.parametrize(
    ("form", "redirecting", "verdict"),
    [
        ("." * 300, (1,), "unknown"),
        (BEFORE + "se" + "." * 248, (1,), "unknown"),
        ("." * 300, (), "pass"),
        (BEFORE + "e" * 25 + "." * 225, (1,), "unknown"),
        ("." * 55 + "e" * 40 + "." * 205, (1,), "pass"),
    ],
    ids=["idle", "idle and disturbed", "status stated", "back before the cluster", "down with the cluster"],
)
def test_a_form_that_redirects_while_the_cluster_is_down_cannot_pass(history_of, form, redirecting, verdict):
    history = history_of(SOUND, form)
    history = replace(history, programs=(replace(history.programs[0], redirecting=redirecting),))
    finding = checked(history)
    assert finding.verdict == verdict, finding.summary
    assert ("GET /1 kept redirecting" in finding.summary) == (verdict == "unknown")


def test_requests_do_not_hide_the_operations_that_the_program_reports(history_of):
    finding = checked(history_of(SOUND, reported=BEFORE + "e" * 250))
    assert (finding.verdict, round(finding.value)) == ("fail", 25)


def test_the_availability_counts_every_request(history_of):
    finding = checked(history_of("." * 300, BEFORE + DOWN + "e." * 100))
    assert finding.evidence[0].details["availability"] == 450 / 600


@pytest.mark.parametrize(
    ("after", "seconds"), [("." * 49, 4.9), ("." * 50, 14.9), ("eee." * 50, 4.9), ("www." * 50, 4.9)]
)
def test_the_run_waits_for_steady_successes(history_of, after, seconds):
    ops = history_of(BEFORE + DOWN + after).ops
    assert last_steady_ns(ops, "command", 0) == pytest.approx(ns(seconds), abs=10**7)


@pytest.mark.parametrize(
    ("after", "cpu_wait_share", "verdict"),
    [
        ("ssst", 0.8, "invalid"),
        ("ssst", 0.2, "fail"),
        ("...t", 0.8, "fail"),
        ("tttt", 0.8, "fail"),
        ("sset", 0.8, "fail"),
    ],
    ids=["starved", "slow by itself", "one worker hangs", "all hang", "errors too"],
)
def test_waits_for_a_cpu_excuse_only_timeouts_among_slow_answers(history_of, after, cpu_wait_share, verdict):
    history = history_of(BEFORE + DOWN + after * 50)
    state = SteadyState(ns(0), cpu_waits=(cpu_wait_share,) * 30)
    history = replace(history, programs=(replace(history.programs[0], steady_state=state),))
    assert checked(history).verdict == verdict


@pytest.mark.parametrize(
    ("other_url", "cpu_wait_share", "verdict", "is_backlog"),
    [("t", 0.8, "invalid", False), ("t", 0.2, "fail", True), (".", 0.8, "fail", False)],
    ids=["starved", "slow by itself", "one URL hangs"],
)
def test_a_working_program_whose_requests_all_time_out_has_a_backlog(
    history_of, other_url, cpu_wait_share, verdict, is_backlog
):
    history = history_of(*(BEFORE + DOWN + letter * 100 + "." * 150 for letter in ("t", other_url)))
    times_ns = tuple(ns(tenths / 10) for tenths in range(350) if not 50 <= tenths < 100)
    queries = ProgramPart(PartKind.QUERIES, "web", times_ns)
    state = SteadyState(ns(0), parts=(queries,), cpu_waits=(cpu_wait_share,) * 35)
    history = replace(history, programs=(replace(history.programs[0], steady_state=state),))
    finding = ServiceOutage("command", 12, lasting=False).check(history, 0)
    assert finding.verdict == verdict
    assert ("piled up" in str(finding.cause)) == is_backlog


@pytest.mark.parametrize(
    ("second", "cpu_wait_share", "conflicts", "verdict"),
    [
        ("....e.....", 0.8, 1, "invalid"),
        ("....e.....", 0.2, 1, "fail"),
        ("..e..e..e.", 0.8, 1, "fail"),
        ("eeeeeeeeee", 0.8, 10, "fail"),
    ],
    ids=["starved", "not starved", "more errors than conflicts", "nothing works"],
)
def test_each_conflict_of_a_starved_program_excuses_one_error(
    history_of, second, cpu_wait_share, conflicts, verdict
):
    history = history_of(BEFORE + DOWN + second * 20)
    conflicts_ns = tuple(ns(at_s) for at_s in range(11, 31) for _ in range(conflicts))
    state = SteadyState(ns(0), cpu_waits=(cpu_wait_share,) * 30, conflicts_ns=conflicts_ns)
    history = replace(history, programs=(replace(history.programs[0], steady_state=state),))
    assert checked(history).verdict == verdict
