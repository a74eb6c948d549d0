"""Overload makes a timing verdict invalid. It never changes a verdict that slowness cannot cause."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pytest
from histories import Story, fault, refused, s, steady

from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.checkers.availability.rejoin import Rejoin
from outlast._internal.results.checkers.availability.unexpected_errors import ErrorsOutside
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.distorted_faults import invalidate_if_distorted
from outlast._internal.results.checkers.durability.lost_writes import LostWrites
from outlast._internal.results.checkers.durability.replicas_equal import ReplicasEqual
from outlast._internal.results.checkers.durability.split_brain import SplitBrain
from outlast._internal.results.checkers.overload import (
    AsPlanned,
    figures,
    invalidate_if_overloaded,
    invalidate_if_unobserved,
    too_busy,
)
from outlast._internal.results.history.history import FaultRecord, History, NodeObservation
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.op import UNSENT, Outcome


def watched(wanted: float, stolen: float = 0.0, *, quiet_until: float = -1.0) -> Lateness:
    """Return one sample a second from -1 to 20 s.

    ``wanted`` and ``stolen`` are shares of the time, and both are zero before ``quiet_until``.
    """
    counted = [max(0.0, at - quiet_until) for at in range(-1, 21)]
    samples = tuple(
        (s(at), wanted * busy, stolen * busy) for at, busy in zip(range(-1, 21), counted, strict=True)
    )
    return Lateness(samples)


QUIET = watched(0.2)
BUSY = watched(0.9)
OUT = Story([*steady(0, 3), *refused(3, 9), *steady(9, 10, start=100)], faults=[fault(3)]).history()


def judged(finding: Finding, lateness: Lateness | None) -> Finding:
    return invalidate_if_overloaded(finding, lateness, OUT.faults, OUT.start_ns, OUT)


def test_an_outage_over_its_limit_on_a_busy_machine_is_invalid_with_the_figures() -> None:
    found = Outage(limit=3).check(OUT, 0)
    assert judged(found, None).verdict is Verdict.FAIL
    assert judged(found, QUIET).verdict is Verdict.FAIL
    late = judged(found, BUSY)
    assert (late.verdict, late.obstacle) == (Verdict.INVALID, "overload")
    assert late.summary.startswith(
        "this machine was too busy (CPU pressure 90%, limit 50%): 6.0 s of downtime"
    )
    assert (late.value, late.limit) == (found.value, found.limit)


@pytest.mark.parametrize(
    ("stalls", "verdict"),
    [
        ({}, "pass"),
        ({3: 0.75}, "pass"),
        ({3: 1.5}, "invalid"),
        ({2: 0.75, 3: 0.75}, "invalid"),
        ({3: 0.75, 19: 0.75}, "pass"),
    ],
)
def test_downtime_passes_only_if_the_stalls_of_the_load_cannot_have_hidden_too_much(stalls, verdict):
    lateness = replace(QUIET, stalls=tuple((s(at), length_s) for at, length_s in stalls.items()))
    assert invalidate_if_unobserved(Outage(limit=7).check(OUT, 0), lateness).verdict == verdict


@pytest.mark.parametrize(("limit_s", "verdict"), [(5.5, "invalid"), (5, "fail")])
def test_a_short_stall_of_the_load_excuses_only_its_own_length(limit_s, verdict):
    stalls = ((s(9), 0.75),)
    lateness = replace(watched(0.45), lags=stalls, stalls=stalls)
    assert judged(Outage(limit=limit_s).check(OUT, 0), lateness).verdict == verdict


@pytest.mark.parametrize(
    ("ended_s", "verdict"), [(2, "pass"), (2.8, "invalid"), (3.2, "invalid"), (5, "pass")]
)
def test_a_fault_that_strikes_a_stalled_load_proves_nothing(ended_s, verdict):
    history = replace(OUT, lateness=replace(QUIET, stalls=((s(ended_s), 0.5),)))
    assert AsPlanned().check(history, 0).verdict == verdict


@pytest.mark.parametrize(("ended_s", "verdict"), [(8, "invalid"), (12.5, "invalid"), (16, "pass")])
def test_a_long_stall_under_a_fault_or_at_its_healing_can_hide_its_effects(ended_s, verdict):
    lateness = replace(QUIET, stalls=((s(ended_s), 3.0),))
    history = replace(OUT, faults=(replace(fault(3), healing_ns=s(9)),), lateness=lateness)
    assert AsPlanned().check(history, 0).verdict == verdict


def test_a_stall_can_hide_the_oldest_stale_reads():
    passed = replace(Outage(limit=7).check(OUT, 0), name="stale_reads")
    assert invalidate_if_unobserved(passed, replace(QUIET, stalls=((s(5), 1.5),))).verdict == "invalid"


@pytest.mark.parametrize(
    ("ended_s", "stalled_s", "is_workers", "verdict"),
    [(18, 14, False, "invalid"), (18, 3, False, "fail"), (14, 10, False, "fail"), (18, 14, True, "fail")],
)
def test_a_loss_is_excused_only_if_outlast_made_the_fault_much_longer(
    ended_s, stalled_s, is_workers, verdict
):
    lags = ((s(ended_s), stalled_s),)
    lateness = replace(QUIET, lags=lags, stalls=lags if is_workers else ())
    history = replace(OUT, faults=(replace(fault(3), healing_ns=s(18)),), lateness=lateness)
    assert invalidate_if_distorted(Finding("lost_writes", Verdict.FAIL, "lost"), history).verdict == verdict


@pytest.mark.parametrize(("next_s", "verdicts"), [(4, "invalid invalid fail"), (15, "pass fail fail")])
def test_a_stall_that_moves_a_fault_close_to_another_changes_the_size_of_a_loss(next_s, verdicts):
    faults = (replace(fault(3.6), planned_ns=s(2)), fault(next_s))
    history = replace(OUT, faults=faults, lateness=replace(QUIET, lags=((s(3.0), 0.9),)))
    losses = [Finding("lost_writes", Verdict.FAIL, "lost", limit=limit) for limit in (60, 0)]
    found = [AsPlanned().check(history, 0), *(invalidate_if_distorted(loss, history) for loss in losses)]
    assert [finding.verdict for finding in found] == verdicts.split()


@pytest.mark.parametrize(("ended_s", "verdicts"), [(7, "invalid invalid fail"), (16, "pass fail fail")])
def test_a_fault_that_outlast_left_unattended_cannot_pass(ended_s, verdicts):
    lateness = replace(QUIET, lags=((s(ended_s), 3.0),))
    history = replace(OUT, faults=(replace(fault(3), healing_ns=s(9)),), lateness=lateness)
    losses = [Finding("lost_writes", Verdict.FAIL, "lost", limit=limit) for limit in (60, 0)]
    found = [AsPlanned().check(history, 0), *(invalidate_if_distorted(loss, history) for loss in losses)]
    assert [finding.verdict for finding in found] == verdicts.split()


def test_a_machine_that_was_busy_at_another_time_excuses_no_outage() -> None:
    assert judged(Outage(limit=3).check(OUT, 0), watched(0.95, quiet_until=11)).verdict is Verdict.FAIL


def test_a_load_that_fills_the_cores_around_an_outage_does_not_excuse_it() -> None:
    waited = np.cumsum([0.4 if 3 < at <= 9 else 1.0 for at in range(21)]).tolist()
    own_load = Lateness(tuple((s(at), total, 0.0) for at, total in enumerate(waited)))
    assert judged(Outage(limit=3).check(OUT, 0), own_load).verdict is Verdict.FAIL


def test_overload_leaves_the_differences_check_alone() -> None:
    unknown = Finding("differences", Verdict.UNKNOWN, "the lab differs from your files")
    assert judged(unknown, BUSY) == unknown


def test_overload_does_not_change_a_pass() -> None:
    assert judged(Outage(limit=30).check(OUT, 0), BUSY).verdict is Verdict.PASS


@pytest.mark.parametrize("checker", [LostWrites(), SplitBrain(), ReplicasEqual()], ids=lambda one: one.name)
def test_overload_never_excuses_lost_writes_split_brain_or_diverged_replicas(checker: object) -> None:
    failed = Finding(checker.name, Verdict.FAIL, "it is so", anomalies={"different": 1})  # type: ignore[attr-defined]
    assert judged(failed, BUSY) == failed


def test_overload_excuses_a_missing_node_but_not_a_diverged_one() -> None:
    late = Finding("replicas_equal", Verdict.FAIL, "the nodes do not agree", anomalies={"missing": 1})
    assert judged(late, BUSY).verdict is Verdict.INVALID
    assert judged(replace(late, anomalies={"missing": 1, "different": 1}), BUSY).verdict is Verdict.FAIL


BY_TIME = """availability command_outage expected_finding leader_changes outage read_errors reconnect replay_lag
stale_reads success throughput promotions unplanned_promotions writable_again write_errors"""


@pytest.mark.parametrize("name", [*BY_TIME.split(), "rejoin_s", "detected_s"])
def test_a_failure_without_measurements_is_not_excused(name: str) -> None:
    assert judged(Finding(name, Verdict.FAIL, "too long"), BUSY).verdict is Verdict.FAIL
    assert judged(Finding(name, Verdict.UNKNOWN, "not seen"), BUSY).verdict is Verdict.INVALID


def test_a_rejoin_that_another_fault_held_up_for_longer_than_the_limit_is_late_on_any_machine() -> None:
    """A host boots again while its cable is still cut: rejoin-not-following."""
    power = FaultRecord("host_power_off", ("n1",), s(1), s(1), s(1), s(2), True, "")
    cut = FaultRecord("net_partition", ("n1",), s(0.5), s(0.5), s(0.5), s(9), True, "")
    seen = tuple(
        NodeObservation(s(at), node, "node", role, 1, int(10 * at) if node == "n2" or at > back else 5)
        for back in (9,)
        for at in (0, 1, 3, 5, 8, 9.5, 10, 10.5, 11, 11.5)
        for node, role in (("n2", "primary"), ("n1", "standby"))
    )
    both, alone = ((replace(OUT, faults=faults, observations=seen)) for faults in ((cut, power), (power,)))
    held, late = (Rejoin(5).check(run, 0) for run in (both, alone))
    assert held.verdict is late.verdict is Verdict.FAIL
    assert judged(held, BUSY).verdict is Verdict.FAIL
    assert judged(late, BUSY).verdict is Verdict.INVALID


def test_cpu_steal_and_outlasts_own_stalls_count_as_overload() -> None:
    assert "CPU steal time 30%" in too_busy(watched(0, 0.3), (), s(0), s(10))
    lagged = replace(QUIET, lags=((s(5), 1.6),))
    assert "Outlast itself stalled for 1.6 s" in too_busy(lagged, (), s(4), s(10))
    assert too_busy(lagged, (), s(6), s(10)) == ""


def test_cpu_pressure_during_a_cpu_fault_is_not_overload() -> None:
    starving = replace(fault(2, "cpu_starve"), healed_ns=s(8))
    assert too_busy(BUSY, (starving,), s(3), s(9)) == ""
    assert too_busy(BUSY, (starving,), s(9), s(12)) != ""


def unsent(count: int) -> History:
    """Return a run of 100 acknowledged ops and, among them, some that found no client free."""
    history = Story([*steady(0, 10), *refused(0, count / 10)]).history()
    errors = np.where(history.ops.outcome == 0, -1, 0).astype(np.int32)
    return replace(history, ops=replace(history.ops, error=errors, error_names=(UNSENT,)))


def test_many_unsent_operations_on_a_busy_machine_make_the_run_invalid() -> None:
    assert AsPlanned().check(replace(unsent(60), lateness=BUSY), 0).verdict is Verdict.INVALID
    assert AsPlanned().check(replace(unsent(5), lateness=BUSY), 0).verdict is Verdict.PASS
    assert AsPlanned().check(replace(unsent(60), lateness=QUIET), 0).verdict is Verdict.PASS
    assert AsPlanned().check(unsent(60), 0).verdict is Verdict.PASS


def test_operations_unsent_during_an_outage_are_not_blamed_on_overload() -> None:
    history = Story([*steady(0, 5), *refused(6, 10)]).history()
    errors = np.where(history.ops.outcome == 0, -1, 0).astype(np.int32)
    waiting = replace(history, ops=replace(history.ops, error=errors, error_names=(UNSENT,)), lateness=BUSY)
    assert AsPlanned().check(waiting, 0).verdict is Verdict.PASS


def test_a_late_fault_makes_the_run_invalid() -> None:
    found = AsPlanned().check(replace(OUT, lateness=replace(QUIET, fault_late_s=3.0)), 0)
    assert found.verdict is Verdict.INVALID
    assert "a fault was injected 3.0 s late (limit 2 s)" in found.summary


def test_an_operation_due_before_the_workload_began_is_not_an_error() -> None:
    early = Story([*refused(-0.5, 0), *steady(0, 10)]).history()
    assert ErrorsOutside("write_errors", ("append",)).check(early, 0).verdict is Verdict.PASS
    later = Story([*steady(0, 5), *refused(5, 5.1), *steady(5.1, 10, start=100)]).history()
    assert ErrorsOutside("write_errors", ("append",)).check(later, 0).verdict is Verdict.FAIL


@pytest.mark.parametrize(
    ("errors_at", "verdict"), [((17,), Verdict.INVALID), ((5,), Verdict.FAIL), ((2, 17), Verdict.FAIL)]
)
def test_a_burst_of_overload_explains_only_the_errors_within_it(errors_at, verdict) -> None:
    errors = [op for at in errors_at for op in refused(at, at + 0.1)]
    history = replace(Story([*steady(0, 20), *errors]).history(), end_ns=s(20))
    found = ErrorsOutside("write_errors", ("append",)).check(history, 0)
    assert (
        invalidate_if_overloaded(found, watched(0.9, quiet_until=15), (), history.start_ns, history).verdict
        is verdict
    )


def test_the_figures_are_those_of_the_whole_run() -> None:
    told = figures(replace(watched(0.9, 0.05), fault_late_s=0.5, look_s=0.25), (), 0.0125)
    assert told is not None
    assert (told["wanted"], told["stolen"], told["fault_late_s"], told["look_s"]) == (0.9, 0.05, 0.5, 0.25)
    assert told["unsent"] == 0.0125
    assert "too busy" in str(told["too_busy"])
    assert figures(Lateness()) is None


def test_a_few_milliseconds_of_pressure_are_not_overload() -> None:
    brief = Lateness(((s(1), 0.0, 0.0), (s(1.01), 0.01, 0.01)))
    assert judged(Finding("experiment", Verdict.FAIL, "nobody leads"), brief).verdict is Verdict.FAIL


@pytest.mark.parametrize(
    ("at_s", "error", "verdict"),
    [(0.0, UNSENT, "pass"), (2.0, UNSENT, "fail"), (0.0, "too many clients already", "fail")],
)
def test_clients_that_are_still_logging_in_are_not_errors_of_the_database(at_s, error, verdict):
    failed = steady(at_s, at_s + 0.9, start=100, every=0.01, outcome=Outcome.FAIL, error=error)
    history = Story([*steady(0, 5), *failed]).history()
    assert ErrorsOutside("write_errors", ("append",)).check(history, 0).verdict == verdict
