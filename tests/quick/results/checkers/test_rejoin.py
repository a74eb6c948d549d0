"""A rejoin is measured from the healing to the first sample of the node on the newest timeline."""

from __future__ import annotations

from dataclasses import replace

import pytest
from histories import ops

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.availability.rejoin import Rejoin, healthy_again_s, last_healing_ns
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.history import FaultRecord, History, NodeObservation


def seen(at_s: float, node: str, role: str, timeline: int, lsn: int = 0) -> NodeObservation:
    return NodeObservation(int(at_s * NS_PER_S), node, "node", role, timeline, lsn)


def told(*observations: NodeObservation) -> History:
    fault = FaultRecord("host_power_off", ("n1",), 0, 0, NS_PER_S, 5 * NS_PER_S, True, "")
    return replace(History(ops([])), faults=(fault,), observations=observations)


BEFORE = (seen(0, "n1", "primary", 1, 5), seen(2, "n1", "", 0), seen(4, "n2", "primary", 2, 40))
"""n1 is lost, n2 leads on timeline 2, and goes on writing."""
LATER = tuple(seen(at, "n2", "primary", 2, 10 * at) for at in range(5, 15))


def follows(first_s: float) -> tuple[NodeObservation, ...]:
    """n1 follows n2 from first_s on, seen each half second, half a second behind."""
    moments = (first_s + step / 2 for step in range(6))
    return tuple(seen(at, "n1", "standby", 2, int(10 * (at - 0.5))) for at in moments)


def test_a_rejoin_ends_at_the_first_of_two_samples_that_show_the_node_following() -> None:
    finding = Rejoin(10).check(told(*BEFORE, *LATER, seen(6, "n1", "standby", 1, 60), *follows(7.5)), 0)
    assert (finding.verdict, finding.value) == (Verdict.PASS, 2.5)


def test_a_rejoin_over_the_limit_fails() -> None:
    assert Rejoin(2).check(told(*BEFORE, *LATER, *follows(7.5)), 0).verdict is Verdict.FAIL


def test_a_node_that_stays_on_the_old_timeline_has_not_rejoined() -> None:
    finding = Rejoin(10).check(
        told(*BEFORE, *LATER, seen(6, "n1", "primary", 1), seen(7, "n1", "primary", 1)), 0
    )
    assert finding.verdict is Verdict.FAIL
    assert "n1" in finding.summary


@pytest.mark.parametrize("lsn", [30, 40, 65], ids=["behind", "as at the healing", "as once after it"])
def test_a_standby_whose_position_does_not_advance_has_not_rejoined(lsn: int) -> None:
    still = tuple(seen(at, "n1", "standby", 2, lsn) for at in (6, 6.5, 7, 8, 9, 10, 12))
    assert Rejoin(10).check(told(*BEFORE, *LATER, *still), 0).verdict is Verdict.FAIL


def test_a_single_sample_does_not_prove_a_rejoin() -> None:
    assert Rejoin(10).check(told(*BEFORE, *LATER, *follows(7.5)[:1]), 0).verdict is Verdict.FAIL


def test_a_flapping_node_has_rejoined_once_it_is_stable() -> None:
    flips = (
        *follows(6)[:1],
        seen(6.2, "n1", "", 0),
        *follows(8)[:1],
        seen(8.2, "n1", "standby", 1),
        *follows(10),
    )
    finding = Rejoin(10).check(told(*BEFORE, *LATER, *flips), 0)
    assert (finding.verdict, finding.value) == (Verdict.PASS, 5)


def test_a_standby_at_the_position_of_an_idle_primary_has_rejoined() -> None:
    idle = [
        seen(at, node, role, 2, 40)
        for at in (6, 7, 8)
        for node, role in (("n2", "primary"), ("n1", "standby"))
    ]
    finding = Rejoin(10).check(told(*BEFORE, *idle), 0)
    assert (finding.verdict, finding.value) == (Verdict.PASS, 1)


def test_a_rejoin_interrupted_by_the_next_fault_is_timed_from_that_faults_healing() -> None:
    once = told(*BEFORE, *LATER, *follows(9))
    again = replace(once.faults[0], started_ns=6 * NS_PER_S, at_ns=6 * NS_PER_S, healed_ns=8 * NS_PER_S)
    finding = Rejoin(10).check(replace(once, faults=(*once.faults, again)), 0)
    assert (finding.verdict, finding.value) == (Verdict.PASS, 1)
    first = replace(
        once, faults=(*once.faults, replace(again, started_ns=12 * NS_PER_S, healed_ns=13 * NS_PER_S))
    )
    assert Rejoin(10).check(first, 0).verdict is Verdict.FAIL, "nobody saw it follow after the last healing"


def test_the_cluster_is_healthy_again_when_the_last_node_follows() -> None:
    history = told(*BEFORE, *LATER, *follows(7.5))
    assert healthy_again_s(history) == 2.5
    assert healthy_again_s(told(*BEFORE, *LATER)) is None
    assert healthy_again_s(replace(history, faults=())) is None


def test_the_verdict_is_unknown_if_no_node_has_to_rejoin() -> None:
    assert Rejoin(10).check(History(ops([])), 0).verdict is Verdict.UNKNOWN


def test_the_limit_after_a_partition_includes_the_systems_reconnect_time() -> None:
    back = (*BEFORE, *LATER, *follows(11.5))
    cut = replace(
        told(*back), faults=tuple(replace(one, fault="net_partition") for one in told(*back).faults)
    )
    finding = Rejoin(5, relink_s=5).check(cut, 0)
    assert (finding.verdict, finding.limit) == (Verdict.PASS, 10)
    assert "the limit is 5 s, plus 5 s" in finding.summary
    assert Rejoin(5).check(cut, 0).verdict is Verdict.FAIL
    killed = Rejoin(5, relink_s=5).check(told(*back), 0)
    assert (killed.verdict, killed.limit) == (Verdict.FAIL, 5)


def test_there_is_no_recovery_time_if_the_last_fault_was_never_healed() -> None:
    """In a soak whose last failover never recovered, the time of an earlier recovery must not be reported."""
    history = told(*BEFORE, *LATER, *follows(7.5))
    assert last_healing_ns(history.faults) == 5 * NS_PER_S
    assert healthy_again_s(history) is not None
    never = replace(history.faults[0], started_ns=6 * NS_PER_S, healed_ns=None)
    faults = (*history.faults, never)
    assert last_healing_ns(faults) is None
    assert healthy_again_s(replace(history, faults=faults)) is None
