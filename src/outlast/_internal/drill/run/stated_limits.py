"""Keeps a run from passing unless each limit that its drill sets was evaluated by exactly one check."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from outlast._internal.base.config import ClusterSpec, DrillSpec
from outlast._internal.base.config.traits import systems_with
from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.run.checks import can_judge
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.definition import CHECKS, LIMITS, Limit

UNJUDGED: Final = "limits"
"""The name of the finding which reports that a limit was not checked."""


def judgeable(limits: Mapping[str, Limit], workload: str) -> dict[str, Limit]:
    """Return the limits that can be checked with a workload.

    Use this only for generated drills. A limit that the user has set must not be dropped silently.
    """
    return {name: limit for name, limit in limits.items() if can_judge(name, WORKLOADS[workload])}


def check_limits_on(drill: DrillSpec, spec: ClusterSpec) -> None:
    """Raise UnavailableError if the drill sets a limit that cannot be measured on this kind of cluster."""
    has_postgres = spec.traits.has_servers
    for name, limit in drill.checks.items():
        if limit is not False and name in LIMITS and LIMITS[name].needs_servers is (not has_postgres):
            where = (
                " and ".join(systems_with(lambda traits: not traits.has_servers))
                if has_postgres
                else "PostgreSQL"
            )
            raise UnavailableError(
                f"drill {drill.name}: checks.{name}: applies only to {where}, not to {spec.system}",
                hint="remove this limit",
            )


def unjudged_limits(stated: Mapping[str, object], finding_names: Collection[str]) -> list[Finding]:
    """Verify that each limit in ``stated``, the limits that a drill sets, produced exactly one finding.

    Return [] if so. Otherwise, return one ``unknown`` finding that lists the limits that did not.

    This inspects the actual findings, so it also detects a check that was left out by mistake.
    """
    missing = []
    for name, limit in stated.items():
        judges = {check.finding or check.name for check in CHECKS.values() if name in check.limits}
        if limit is not False and sum(found in judges for found in finding_names) != 1:
            missing.append(f"{name}: {limit}")
    if not missing:
        return []
    return [
        Finding(UNJUDGED, Verdict.UNKNOWN, f"these limits were set but not checked: {', '.join(missing)}")
    ]
