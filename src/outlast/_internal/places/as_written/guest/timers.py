"""Starts services for the timers that fire within a run, as late as systemd may. Source: systemd.timer(5)."""

from __future__ import annotations

import asyncio
import json
import math
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final, Protocol, TypedDict

from outlast._internal.places.as_written.guest.journal import log

TIMERS: Final = "/etc/outlast/timers.json"
FAULT_MARK: Final = "/run/outlast/fault"
"""A file that Outlast touches before each fault.

The fault could have come just after a timer fired, so the timer then waits for a whole period. Otherwise luck would
shorten the downtime.
"""
_TICK_S: Final = 0.25


class TimerPlan(TypedDict):
    """An entry of the `TIMERS` file. ``TimerSchedule`` describes the waits.

    Attributes:
        files: The service's unit files. Naming them here makes them count as files that the host reads.
    """

    name: str
    service: str
    files: list[str]
    is_enabled: bool
    after_boot_s: list[float]
    after_activation_s: list[float]
    calendar_s: float
    after_start_s: float
    after_end_s: float


class TimedService(Protocol):
    """What a timer needs to know about its service. A time is None until the service has run."""

    state: str
    started_at_s: float | None
    ended_at_s: float | None


def planned_in(text: str) -> list[TimerPlan]:
    """Return the entries in the text of the `TIMERS` file, which is "" if a host has none."""
    plans: list[TimerPlan] = json.loads(text or "[]")
    return plans


def _last_fault() -> int:
    return Path(FAULT_MARK).stat().st_mtime_ns if Path(FAULT_MARK).exists() else 0


class TimerUnit:
    """One timer of the host."""

    def __init__(self, plan: TimerPlan, service: TimedService, start: Callable[[], Awaitable[bool]]) -> None:
        self.plan = plan
        self._service = service
        self._start_service = start
        self._period_s = min(plan["calendar_s"], plan["after_start_s"], plan["after_end_s"])
        self._task: asyncio.Task[None] | None = None
        self._activated_at_s = 0.0
        self._fired_at_s: float | None = None
        self._single_times_s: list[float] = []

    @property
    def is_active(self) -> bool:
        return self._task is not None

    def start(self, booted_at_s: float | None) -> None:
        """Start the timer. Without `booted_at_s`, the host stands for one on which it has been active for long."""
        if self._task:
            return
        self._activated_at_s = now_s = time.monotonic()
        self._fired_at_s = None
        if booted_at_s is not None:
            self._single_times_s = [booted_at_s + wait_s for wait_s in self.plan["after_boot_s"]]
            self._single_times_s += [now_s + wait_s for wait_s in self.plan["after_activation_s"]]
        elif self.plan["after_boot_s"] or self.plan["after_activation_s"]:
            self._fired_at_s = now_s
        self._task = asyncio.create_task(self._run())

    def stop(self) -> None:
        if self._task:
            self._task.cancel()
        self._task = None

    async def _run(self) -> None:
        while True:
            await self._wait_until_due()
            self._fired_at_s = now_s = time.monotonic()
            self._single_times_s = [time_s for time_s in self._single_times_s if time_s > now_s]
            log("systemd", f"{self.plan['name']}.timer starts {self.plan['service']}.service")
            await asyncio.shield(self._start_service())

    async def _wait_until_due(self) -> None:
        known_fault = _last_fault()
        postponed_to_s = 0.0
        while True:
            now_s = time.monotonic()
            if not postponed_to_s and _last_fault() != known_fault:
                postponed_to_s = now_s + self._period_s
            due_s = min([max(self._next_repeat_s(), postponed_to_s), *self._single_times_s])
            if due_s <= now_s and self._service.state in ("inactive", "failed"):
                return
            await asyncio.sleep(due_s - now_s if 0 < due_s - now_s < _TICK_S else _TICK_S)

    def _next_repeat_s(self) -> float:
        def latest_s(time_s: float | None) -> float:
            return max(filter(None, [time_s, self._fired_at_s]), default=math.inf)

        return min(
            latest_s(self._activated_at_s) + self.plan["calendar_s"],
            latest_s(self._service.started_at_s) + self.plan["after_start_s"],
            latest_s(self._service.ended_at_s) + self.plan["after_end_s"],
        )
