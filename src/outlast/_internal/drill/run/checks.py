"""Selects a drill's checks from those that plugins declare, and rejects limits that cannot be checked."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.extras import MissingExtraError, missing
from outlast._internal.drill.workloads import WORKLOADS, traits
from outlast._internal.drill.workloads.base import OwnProgram, Workload, as_workload
from outlast._internal.results.checkers.definition import CHECKS as DECLARED
from outlast._internal.results.checkers.definition import (
    CONSISTENCY,
    LIMITS,
    CheckDefinition,
    Limit,
    Per,
    Terms,
    WorkloadTraits,
)

if TYPE_CHECKING:
    from outlast._internal.results.checkers.base import Checker
    from outlast._internal.results.history.history import History

__all__ = [
    "CONSISTENCY",
    "CheckDefinition",
    "Per",
    "Terms",
    "applied_limits",
    "can_judge",
    "make_checkers",
    "measured_availability",
    "missing_checker_extra",
    "not_installed",
    "validate_checks",
]


def _traits(workload: Workload) -> WorkloadTraits:
    return WorkloadTraits(
        name=workload.name,
        checkers=workload.checkers,
        functions=traits.functions(workload),
        write_function=traits.write_function(workload),
        read_function=traits.read_function(workload),
        has_writes=traits.has_writes(workload),
        is_read_back=getattr(as_workload(workload), "is_read_back", False),
        names_timelines=traits.names_timelines(workload),
        is_program=isinstance(workload, OwnProgram),
        lost_writes_checker=getattr(workload, "lost_writes_checker", None),
        checker_on_requests=getattr(workload, "checker_on_requests", None),
    )


def can_judge(limit: str, workload: Workload) -> bool:
    """Return whether this limit can be checked in a drill that runs this workload."""
    return any(
        (check.per is Per.DRILL and _applies(check, [workload]))
        or check.name in workload.checkers
        or (check.suits and check.suits(_traits(workload)))
        for check in DECLARED.values()
        if limit in check.limits
    )


def not_installed(drill: DrillSpec) -> list[str]:
    """Return the workloads and checks that the drill needs but that no installed plugin provides."""
    offered = {check.name for check in DECLARED.values() if check.make}
    known = [name for name in drill.workload if name in WORKLOADS]
    return [
        *(f"workload {name}" for name in drill.workload if name not in known),
        *(f"check {check}" for name in known for check in WORKLOADS[name].checkers if check not in offered),
    ]


def validate_checks(drill: DrillSpec) -> None:
    """Raise ConfigError if a limit is unknown or cannot be checked, or a workload is missing or cannot be combined."""
    file = f"drill {drill.name}"
    for name in drill.checks:
        if name not in LIMITS:
            hint = f"choose from: {', '.join(LIMITS)}"
            raise ConfigError(f"unknown check {name}", file=file, key=f"checks.{name}", hint=hint)
    if lacking := not_installed(drill):
        hint = "install the plugin that provides it"
        raise ConfigError(f"the {lacking[0]} is not installed", file=file, key="workload", hint=hint)
    if len(drill.workload) > 1 and not all(map(_shares_history, drill.workload)):
        raise ConfigError(
            "a transaction workload cannot be combined with other workloads, because its checks read the entire "
            "history",
            file=file,
            key="workload",
        )
    terms = Terms(drill, 0.0, 0, {})
    judged = {name for check, _ in _chosen(terms) for name in check.limits}
    for name, limit in drill.checks.items():
        if limit is False or name in judged:
            continue
        if instead := _superseded(terms).get(name):
            reason, hint = (
                "cannot be checked in a drill that deletes rows on purpose",
                f"use {instead} to check for data loss",
            )
        else:
            reason = f"cannot be checked with {' and '.join(drill.workload) or 'no workload'}"
            able = ", ".join(other for other, workload in WORKLOADS.items() if can_judge(name, workload))
            hint = f"use one of these workloads: {able}"
        hint += "; or remove this limit (--set 'checks={…}' replaces all of a drill's limits)"
        raise ConfigError(reason, file=file, key=f"checks.{name}", hint=hint)


def missing_checker_extra(drill: DrillSpec) -> MissingExtraError | None:
    """Return an error if the drill's checkers need a pip extra that is not installed, or else None."""
    extras = (DECLARED[name].extra for workload in drill.workload for name in WORKLOADS[workload].checkers)
    return next(filter(None, (missing(extra) for extra in extras if extra)), None)


def make_checkers(terms: Terms) -> tuple[Checker, ...]:
    """Return a drill's checkers. A limit that applies to several workloads gets one combined checker.

    Limits that the drill does not set have their default values. The default downtime limit is derived from the
    cluster manager's timeouts.
    """
    # imported lazily, because validating a drill does not need it
    from outlast._internal.results.checkers.combined import Combined
    from outlast._internal.results.checkers.fault_effects import FaultEffects

    parts: dict[tuple[str, str, str], dict[str, Checker]] = {}
    for check, workload in _chosen(terms):
        assert check.make, f"the check {check.name} has no checker"
        key = (check.key, check.finding or check.name, "" if check.limit else workload.name)
        checker = check.make(replace(terms, workload=workload.name, traits=workload))
        parts.setdefault(key, {})[workload.name] = checker
    made: list[Checker] = [FaultEffects(terms.planned)]
    for (limit, _, _), each in parts.items():
        made += each.values() if len(each) == 1 else [Combined(each, LIMITS[limit].adds_up)]
    return tuple(made)


def applied_limits(drill: DrillSpec) -> dict[str, Limit | None]:
    """Return the limits that apply to a drill, including the defaults.

    A value of None means that the limit is derived from the cluster manager's timeouts.
    """
    terms = Terms(drill, 0.0, 0, {})
    applied = {check.key for check, _ in _chosen(terms)} | drill.checks.keys()
    return {name: terms.limit(name) for name in LIMITS if name in applied}


def measured_availability(drill: DrillSpec, history: History) -> float | None:
    """Return the run's availability, even if the drill sets no limit on it, or None if it cannot be measured."""
    from outlast._internal.results.history.op import NEVER

    asked = replace(drill, checks={**drill.checks, "availability": 0})
    checkers = (each for each in make_checkers(Terms(asked, 0.0, 0, {})) if each.name == "availability")
    shares = (checker.check(history, NEVER).value for checker in checkers)
    return next((share for share in shares if isinstance(share, float)), None)


def _chosen(terms: Terms) -> Iterator[tuple[CheckDefinition, WorkloadTraits]]:
    """Yield a drill's checks in order, each with a description (``WorkloadTraits``) of the workload that it checks.

    The description is empty for a check that applies to the drill as a whole.
    """
    for name in terms.drill.workload:
        workload = _traits(WORKLOADS[name])
        yield from ((check, workload) for check in _of_workload(terms, workload))
    workloads = [WORKLOADS[name] for name in terms.drill.workload]
    for check in DECLARED.values():
        limit = terms.limit(check.key) if check.limit and check.per is Per.DRILL else None
        if limit is not None and limit is not False and _applies(check, workloads):
            yield check, WorkloadTraits()


def _applies(check: CheckDefinition, workloads: Sequence[Workload]) -> bool:
    """Return whether a drill-wide check applies.

    The check is skipped if every workload lists the check's limit in ``unjudged_limits``.
    """
    return not workloads or any(
        check.key not in getattr(workload, "unjudged_limits", ()) for workload in workloads
    )


def _of_workload(terms: Terms, workload: WorkloadTraits) -> Iterator[CheckDefinition]:
    """Yield a workload's own checks, and then the further checks that are needed for the limits that the drill sets."""
    drill = terms.drill
    if not workload.has_unique_writes and not _shares_history(workload.name):
        # Without this check, the workload's checkers would pass a history in which nothing happened.
        yield DECLARED["acknowledged"]
    listed = [DECLARED[name] for name in workload.checkers]
    given = drill.workload[workload.name].params
    listed = [check for check in listed if not check.only_with or any(map(given.get, check.only_with))]
    if terms.deletes_rows:
        listed = [DECLARED[check.after_mistake or check.name] for check in listed]
    yield from (check for check in listed if not check.limit or terms.limit(check.key) is not False)
    covered = {check.key for check in listed} | _superseded(terms).keys()
    if not workload.has_writes and any(traits.has_writes(WORKLOADS[name]) for name in drill.workload):
        covered |= {name for name, limit in LIMITS.items() if limit.of_writers}
    for check in DECLARED.values():
        is_stated = any(drill.checks.get(name, False) is not False for name in check.limits)
        if is_stated and check.key not in covered and check.suits and check.suits(workload):
            covered.add(check.key)
            yield check


def _superseded(terms: Terms) -> dict[str, str]:
    """For a drill that deletes rows, map each limit that cannot be checked to the check that replaces it."""
    if not terms.deletes_rows:
        return {}
    return {
        check.key: check.after_mistake
        for check in DECLARED.values()
        if check.after_mistake and DECLARED[check.after_mistake].key != check.key
    }


def _shares_history(workload: str) -> bool:
    """Return whether a workload can be combined with others, because its checkers read only its own operations."""
    return all(DECLARED[name].own_ops for name in WORKLOADS[workload].checkers)
