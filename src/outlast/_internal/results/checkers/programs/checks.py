"""Declares the checks that apply when the user's own program is a drill's workload."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from outlast._internal.results.checkers.availability.checks import CHECKS as AVAILABILITY
from outlast._internal.results.checkers.definition import CheckDefinition, OnDemand
from outlast._internal.results.checkers.durability.checks import CHECKS as DURABILITY

if TYPE_CHECKING:
    from collections.abc import Callable

    from outlast._internal.results.checkers.base import Checker
    from outlast._internal.results.checkers.definition import Terms
    from outlast._internal.results.checkers.programs import http_downtime, losses
else:
    http_downtime, losses = OnDemand.each(__package__, "http_downtime losses")


def _for_programs(name: str, make: Callable[[Terms], Checker]) -> CheckDefinition:
    usual = next(check for check in (*AVAILABILITY, *DURABILITY) if check.name == name)
    return replace(usual, name=f"program_{name}", make=make, finding=name, suits=None, after_mistake="")


def _is_required(terms: Terms, limit: str) -> bool:
    """Return whether the drill sets ``limit`` explicitly and the program is the drill's only workload."""
    return limit in terms.drill.checks and len(terms.drill.workload) == 1


CHECKS: Final = (
    _for_programs(
        "lost_writes",
        lambda terms: losses.ProgramLosses(
            terms.workload,
            terms.count("acked_lost"),
            _is_required(terms, "acked_lost"),
            len(terms.drill.workload) == 1,
        ),
    ),
    _for_programs(
        "split_brain",
        lambda terms: losses.ProgramSplitBrain(
            terms.workload, terms.number("two_writers_s"), _is_required(terms, "two_writers_s")
        ),
    ),
    _for_programs(
        "outage",
        lambda terms: http_downtime.ServiceOutage(
            terms.workload,
            terms.outage_s(),
            lasting=False,
            required="outage_s" in terms.drill.checks or "after_healing_s" in terms.drill.checks,
            per_fault=terms.drill.outage_per_fault,
            after_healing_s=terms.limit("after_healing_s"),
        ),
    ),
    CheckDefinition(
        "sql_checks",
        lambda terms: losses.SqlChecks(terms.workload, expects_ids="acked_ids" in terms.params),
        own_ops=True,
        only_with=("stored_ids", "invariants"),
        title="Did the drill's own SQL checks pass?",
    ),
)
