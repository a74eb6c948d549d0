"""The table of checks: every limit has a check, and every workload's checkers can be built."""

from __future__ import annotations

from typing import Any

import pytest

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.config.limits import LIMITS, LimitKind, parse_limit
from outlast._internal.drill.run.checks import Per, Terms, make_checkers, validate_checks
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.results.checkers.definition import CHECKS


def terms(workload: str, **checks: Any) -> Terms:
    drill = DrillSpec(workload={workload: {}}, checks=checks)  # type: ignore[dict-item]
    validate_checks(drill)
    return Terms(drill, 30.0, 1, {"n1": 2}, 5.0)


def names(judged: Terms) -> list[str]:
    return [checker.name for checker in make_checkers(judged)]


def test_checks_and_limits_refer_to_each_other_completely() -> None:
    main = {check.key for check in CHECKS.values() if check.make} - {""}
    further = {limit.name for check in CHECKS.values() for limit in check.further_limits}
    assert main | further == set(LIMITS)


def test_every_checker_that_a_workload_names_can_be_built() -> None:
    known = {check.name for check in CHECKS.values() if check.per is Per.WORKLOAD} | {"restorable"}
    for name, workload in WORKLOADS.items():
        assert set(workload.checkers) <= known, name
        assert len(make_checkers(terms(name))) > len(workload.checkers)


def test_a_stated_limit_adds_its_check_and_false_removes_one() -> None:
    usual = ["fault_effects", "lost_writes", "outage", "split_brain"]
    assert names(terms("append")) == [*usual, "still_works", "replicas_equal"]
    assert names(terms("append", replicas_equal=False, still_works=False)) == usual
    assert names(terms("append", availability=0.9, rejoin_s=30, unplanned_promotions=0)) == [
        *usual,
        "availability",
        "rejoin",
        "still_works",
        "unplanned_promotions",
        "replicas_equal",
    ]


def test_the_restore_check_replaces_the_lost_writes_check_after_a_mistake() -> None:
    drill = DrillSpec(
        workload={"append": {}},  # type: ignore[dict-item]
        timeline=({"at": 1, "action": "mistake"},),  # type: ignore[arg-type]
        checks={"restorable": True},
    )
    made = [checker.name for checker in make_checkers(Terms(drill, 30.0, 1, {}))]
    assert "lost_writes" not in made
    assert made.count("restorable") == 1


@pytest.mark.parametrize("name", LIMITS)
def test_a_limit_accepts_only_values_of_its_kind(name: str) -> None:
    kind = LIMITS[name].kind
    right = True if kind is LimitKind.FACT else 1
    parsed = parse_limit(name, right)
    assert (parsed, isinstance(parsed, bool)) == (right, kind is LimitKind.FACT)
    wrong: Any = 1 if kind is LimitKind.FACT else True
    with pytest.raises(ValueError):
        parse_limit(name, wrong)
