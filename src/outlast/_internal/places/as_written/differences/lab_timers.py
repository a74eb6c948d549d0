"""Decides which timers a lab runs, and tells its service manager about them."""

from __future__ import annotations

import json
import math
from collections.abc import Sequence
from typing import Final

from outlast._internal.deployment.formats.units import Unit
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.timers import HostTimer
from outlast._internal.places.as_written.guest.timers import TIMERS, TimerPlan, planned_in

LONGEST_WAIT_S: Final = 180.0
"""The longest wait with which a timer can still fire within a run. A slower trigger never fires in a lab."""
_START_LIMIT_S: Final = 2.0
"""By default, systemd stops a service for good once it has started five times in ten seconds."""


def is_frequent(timer: HostTimer) -> bool:
    """Return whether a timer fires within a run, or soon after a boot."""
    return timer.schedule.shortest_wait_s <= LONGEST_WAIT_S


def idle_reason(timer: HostTimer) -> str:
    """Return why the lab cannot run a timer even if something starts it, as a clause, or ""."""
    if obstacle := timer.obstacle():
        return obstacle
    if not is_frequent(timer):
        return "it would not fire within a run"
    if timer.service and timer.schedule.period_s < _START_LIMIT_S and _has_start_limit(timer.service):
        return "it fires so often that systemd may refuse to start its service"
    return ""


def _has_start_limit(service: Unit) -> bool:
    return not service.last("StartLimitInterval", "StartLimitIntervalSec", "StartLimitBurst")


def plan_timers(host: StackHost, timers: Sequence[HostTimer]) -> None:
    """Have a host's service manager run some timers: at boot if they are enabled, and else once they are started."""
    if plans := [_plan(timer, timer.service) for timer in timers if timer.service]:
        host.supply(TIMERS, json.dumps(plans))


def timed_services(host: StackHost) -> set[str]:
    """Return the services that a lab's timers start."""
    return {plan["service"] for plan in planned_in(host.text(TIMERS))}


def _plan(timer: HostTimer, service: Unit) -> TimerPlan:
    def within_run_s(wait_s: float) -> float:
        return wait_s if wait_s <= LONGEST_WAIT_S else math.inf

    schedule = timer.schedule
    return TimerPlan(
        name=timer.unit.name,
        service=service.name,
        files=service.paths,
        is_enabled=not timer.enabling_obstacle(),
        after_boot_s=list(map(within_run_s, schedule.after_boot_s)),
        after_activation_s=list(map(within_run_s, schedule.after_activation_s)),
        calendar_s=within_run_s(schedule.calendar_s),
        after_start_s=within_run_s(schedule.after_start_s),
        after_end_s=within_run_s(schedule.after_end_s),
    )
