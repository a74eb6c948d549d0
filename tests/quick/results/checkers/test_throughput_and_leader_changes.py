"""Throughput and success rate between faults, and leader changes."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest
from histories import Row, Story, fault, s, seen, steady

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.drill.run.prepare import cluster_checkers
from outlast._internal.results.checkers.availability.promotions import LeaderChanges
from outlast._internal.results.checkers.availability.steady import Success, Throughput
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Outcome
from outlast._internal.systems.repmgr.settings import outage_model


def struck(*, refused_at: float | None = None) -> History:
    """Return 10 acks a second, except from 3 to 6 s. The fault lasts from 3 to 5 s. ``refused_at`` adds a failed op."""
    rows = [*steady(0, 3), *steady(6, 10, start=100)]
    if refused_at is not None:
        rows.append(Row(999, refused_at, outcome=Outcome.FAIL))
    healed = replace(fault(3), healed_ns=s(5))
    return Story(rows, faults=[healed], end=10).history()


def test_throughput_excludes_faults_and_the_recovery_from_them() -> None:
    found = Throughput("append", 9).check(struck(), 0)
    assert found.verdict == Verdict.PASS
    assert found.value == pytest.approx(10, abs=0.5)
    assert Throughput("append", 12).check(struck(), 0).verdict == Verdict.FAIL


def test_throughput_is_unknown_without_a_fault_free_period() -> None:
    history = Story(steady(0, 10), faults=[fault(1)], end=10).history()
    assert Throughput("append", 1).check(history, 0).verdict == Verdict.UNKNOWN


def test_the_success_rate_ignores_failures_during_a_fault_but_not_after_it() -> None:
    assert Success("append", 1.0).check(struck(refused_at=4), 0).verdict == Verdict.PASS
    found = Success("append", 1.0).check(struck(refused_at=9), 0)
    assert found.verdict == Verdict.FAIL
    assert found.margin is not None
    assert found.margin < 0


def led(*leaders: tuple[float, str, int], end: float = 10) -> History:
    rows = steady(0, 2)
    watched = [seen(at, node, "primary", timeline) for at, node, timeline in leaders]
    return Story(rows, faults=[fault(2)], observations=watched, end=end).history()


def test_a_leader_change_names_the_old_and_the_new_leader() -> None:
    found = LeaderChanges(1, 5).check(led((0, "n1", 1), (4, "n2", 2)), 0)
    assert (found.verdict, found.value) == (Verdict.PASS, 1)
    assert found.evidence[0].message == "n2 took over from n1 at 4.0 s"


def test_a_restarted_primary_is_not_a_leader_change() -> None:
    history = led((0, "n1", 1), (4, "n1", 2))
    assert LeaderChanges(1, 5).check(history, 0).verdict == Verdict.FAIL


@pytest.mark.parametrize(("mode", "verdict"), [("automatic", Verdict.INVALID), ("manual", Verdict.FAIL)])
def test_a_short_run_without_a_leader_change_fails_if_failover_is_manual(mode: str, verdict: Verdict) -> None:
    spec = load_cluster("repmgr", [f"repmgr.failover={mode}"])
    drill = {"name": "x", "route": "libpq", "workload": {"append": {}}, "duration": 10}
    stated = stored_drill({**drill, "checks": {"leader_changes": 1}}, "x")
    checkers = cluster_checkers(stated, 1, SimpleNamespace(spec=spec, model=outage_model(spec)))
    (checker,) = (one for one in checkers if one.name == "leader_changes")
    assert checker.check(led((0, "n1", 1)), 0).verdict == verdict


def test_a_workload_too_short_for_a_failover_is_invalid() -> None:
    found = LeaderChanges(1, 30).check(led((0, "n1", 1)), 0)
    assert found.verdict == Verdict.INVALID
    assert "the workload ended 8.0 s after the first fault, but a failover may take 30 s" in found.summary


def test_a_fault_without_effect_makes_the_leader_check_invalid() -> None:
    history = replace(led((0, "n1", 1)), faults=(replace(fault(2), effective=False),))
    assert LeaderChanges(1, 5).check(history, 0).verdict == Verdict.INVALID


def test_a_limit_of_zero_fails_on_any_leader_change_even_in_a_short_run() -> None:
    found = LeaderChanges(0, 30).check(led((0, "n1", 1), (4, "n2", 2)), 0)
    assert (found.verdict, found.margin) == (Verdict.FAIL, -1)
    assert found.summary == "1 leader change, expected none"
    assert LeaderChanges(0, 30).check(led((0, "n1", 1), (4, "n1", 2)), 0).verdict == Verdict.PASS


def test_no_leader_observed_is_unknown() -> None:
    assert LeaderChanges().check(led(), 0).verdict == Verdict.UNKNOWN
