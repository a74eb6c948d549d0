"""A run does not pass if a fault had no effect or was not healed."""

from __future__ import annotations

from dataclasses import replace

from histories import ops

from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.fault_effects import FaultEffects
from outlast._internal.results.history.history import FaultRecord, History

BIT = FaultRecord("process_kill", ("n1",), 1, 1, 2, 9, True, "gone")


def verdict(*faults: FaultRecord, planned: int | None = None) -> Verdict:
    checker = FaultEffects(len(faults) if planned is None else planned)
    return checker.check(replace(History(ops([])), faults=faults), 0).verdict


def test_faults_that_took_effect_and_were_healed_pass() -> None:
    assert verdict(BIT, BIT) is Verdict.PASS
    assert verdict() is Verdict.PASS


def test_a_fault_that_did_not_take_effect_makes_the_run_invalid() -> None:
    assert verdict(BIT, replace(BIT, effective=False)) is Verdict.INVALID


def test_a_planned_fault_that_never_came_makes_the_run_invalid() -> None:
    assert verdict(BIT, planned=2) is Verdict.INVALID


def test_an_unhealed_fault_makes_the_run_invalid() -> None:
    assert verdict(BIT, replace(BIT, healed_ns=None)) is Verdict.INVALID


def test_a_fault_with_an_unverified_effect_gives_unknown() -> None:
    assert verdict(BIT, replace(BIT, effective=None)) is Verdict.UNKNOWN
