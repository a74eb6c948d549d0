"""Adapts the steps of the tour, which are planned for a lab, to an attached cluster."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from outlast._internal.base.config.fields import generated_name
from outlast._internal.base.config.tour import TourStep
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.results.history.coverage import DUTIES
from outlast._internal.results.history.duties import DutyKind


def with_step(failure: FailureMode, **changes: Any) -> FailureMode:
    """Return a step of the tour with some fields of its ``TourStep`` changed."""
    assert failure.drill.tour is not None
    return replace(failure, drill=replace(failure.drill, tour=replace(failure.drill.tour, **changes)))


def without_carriers(failure: FailureMode) -> FailureMode:
    """Return a step that proves nothing about the proxies, because the clients may bypass them."""
    duties = tuple(duty for duty in failure.duties if duty.kind not in (DutyKind.SERVE, DutyKind.FAILOVER))
    return replace(with_step(failure, carriers=()), duties=duties)


def with_attached_names(failure: FailureMode, names: Mapping[str, str]) -> FailureMode:
    """Rename the hosts wherever a report shows the tour. ``step_on_lab`` renames those that a run acts on."""
    if not names:
        return failure
    hosts = "|".join(map(re.escape, sorted(names, key=len, reverse=True)))

    def renamed(text: str) -> str:
        return re.sub(rf"\b({hosts})\b", lambda match: names[match[0]], text)

    def step_name(name: str) -> str:
        return generated_name(renamed(name))

    if failure.drill.tour is None:
        return replace(failure, covered_by=tuple(map(step_name, failure.covered_by)))
    drill = replace(failure.drill, name=step_name(failure.drill.name), title=renamed(failure.drill.title))
    duties = (replace(duty, host=names.get(duty.host, duty.host), step=drill.name) for duty in failure.duties)
    return replace(failure, drill=drill, duties=tuple(duties))


def step_on_lab(step: TourStep, names: Mapping[str, str]) -> TourStep:
    """Return a step whose hosts have their names in the attached cluster."""

    def renamed(host: str) -> str:
        return names.get(host, host)

    carriers = tuple(replace(carrier, hosts=tuple(map(renamed, carrier.hosts))) for carrier in step.carriers)
    primary, successor, leader = map(renamed, (step.primary, step.successor, step.leader))
    return replace(step, primary=primary, successor=successor, leader=leader, carriers=carriers)


def was_unhealthy(end: RunEnd) -> bool:
    """Return whether a duty failed in a step, or the cluster did not recover from it."""
    checks = end.document.get("checks", ())
    return any(check["name"] in (DUTIES, "recovery") and check["verdict"] == "fail" for check in checks)
