"""Keeps a faulted run going until it is like its control again, or has differed for longer than the limit allows."""

from __future__ import annotations

import asyncio
import time
from dataclasses import replace
from pathlib import Path
from typing import Final

import numpy as np

from outlast._internal.base.clock import now_ns
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.base.units import NS_PER_S
from outlast._internal.postgres.application.control.measures import PeriodComparison
from outlast._internal.postgres.application.control.responses import ResponseLog
from outlast._internal.postgres.application.control.tolerance import Deviation, RunAges, longest_pause
from outlast._internal.postgres.application.control.trace import ActivityTrace, Measure, MeasuredSeconds
from outlast._internal.results.checkers.programs.steady_state import Rhythm, beside_control
from outlast._internal.results.history.comparison import (
    ControlComparison,
    Likeness,
    MeasureKind,
)
from outlast._internal.results.history.op import Ops
from outlast._internal.results.history.programs import RequestChanges
from outlast._internal.results.history.steady_state import PartKind, ProgramPart

WINDOW_S_MIN: Final = 10
_READING_NS: Final = 3 * NS_PER_S // 2
"""How long an event may take to reach the trace."""
_CONFIRM_S: Final = 6
_CONTROL_WAIT_S: Final = 60.0
_STOPPED_S: Final = 10.0
"""A control that has published nothing for this long has ended."""
_WITHOUT_ECHO: Final = (
    MeasureKind.OUTPUT,
    MeasureKind.ERRORS,
    MeasureKind.BAD_RESPONSES,
    MeasureKind.OLDEST_TRANSACTION,
)
_ESTIMATED: Final = (PartKind.WORKERS, PartKind.CONNECTIONS)
"""The kinds of activity that only stand in for a comparison, in a run without a control."""
_OF_THE_PROGRAM: Final = (PartKind.LISTEN, PartKind.LOCK)
"""The kinds of activity that the trace counts without their names."""


class LastingDeviations:
    """Decides from successive comparisons whether to go on observing.

    An outage echoes in a sound program: a purge later finds nothing to delete, for as long as nothing was written. A
    difference in the work therefore has to last longer than the outage did.

    Args:
        due: The age by which the program must have recovered.
    """

    def __init__(self, due: int) -> None:
        self._due = due
        self._first = 0
        self._since: dict[Measure, int] = {}
        self._last_starved: dict[Measure, int] = {}

    def results(self, deviations: dict[Measure, Deviation], ages: RunAges) -> dict[Measure, Likeness] | None:
        """Return the final result of each deviation, or None to observe for longer."""
        self._first = self._first or ages.end
        self._since = {measure: self._since.get(measure, ages.end) for measure in deviations}
        for (kind, name), deviation in deviations.items():
            least_s = _CONFIRM_S if kind in _WITHOUT_ECHO else max(ages.least_window, ages.outage)
            if deviation.is_starved:
                self._last_starved[kind, name] = ages.end
            lasting_from = self._since[kind, name] + least_s
            unexplained_from = self._last_starved.get((kind, name), 0) + _CONFIRM_S
            if deviation.result == "different" and deviation.until > max(
                self._due, lasting_from, unexplained_from
            ):
                return {measure: other.result for measure, other in deviations.items()}
        last = max(self._due, ages.resumed + ages.outage) + 4 * ages.least_window
        doubts = [measure for measure, deviation in deviations.items() if deviation.result != "same"]
        # Among many measures, some slight departure is always beginning. Only one that was there all along counts.
        is_open = doubts or self._first in self._since.values()
        return None if is_open and ages.end < last else dict.fromkeys(doubts, "doubtful")


class ControlObservation:
    """A run's link with its control: the control writes ``file``, and a faulted run reads it.

    Attributes:
        since_ns: When the program started to work.
        request_changes: The changes that the requests caused in the control's rehearsal.
    """

    def __init__(self, file: Path, trace: ActivityTrace, responses: ResponseLog, window_s: float) -> None:
        self._file, self._trace, self._responses = file, trace, responses
        self._window = max(WINDOW_S_MIN, round(window_s))
        self._control = MeasuredSeconds(0, 0, {})
        self._written_s = 0.0
        self.comparison = ControlComparison(error="the run ended before the comparison")
        self.is_control = self.has_finished = False
        self.since_ns = 0
        self.request_changes: RequestChanges = ()

    def _own(self) -> MeasuredSeconds:
        return self._trace.between(self.since_ns, now_ns() - _READING_NS)

    def exchange(self) -> None:
        """Publish this run's measures if it is the control, or else read the control's. Call this every second."""
        if self.is_control:
            replace(self._own(), request_changes=self.request_changes).write(self._file)
        elif control := MeasuredSeconds.read(self._file):
            self._control, self._written_s = control, self._file.stat().st_mtime
            self.request_changes = control.request_changes
            self.has_finished = self._has_finished()

    def corrected(self, part: ProgramPart, rhythm: Rhythm) -> Rhythm | None:
        """Return an activity's rhythm in the light of the control, or None if it need not come back."""
        if part.kind in _ESTIMATED:
            return None
        name = "" if part.kind in _OF_THE_PROGRAM else part.name
        return beside_control(rhythm, self._pause_ns(MeasureKind(part.kind), name, part.count))

    def _pause_ns(self, kind: MeasureKind, name: str, least: int = 0) -> int:
        age = (now_ns() - self.since_ns) // NS_PER_S
        values = self._control.of(kind, name)[: age + self._window]
        return longest_pause(np.where(values >= least, values, 0), to_end=True) * NS_PER_S

    def has_error(self, name: str) -> bool:
        return bool(self._control.of(MeasureKind.ERRORS, name)[self._window :].any())

    async def observe(self, fault_ns: int, due_ns: int, *, has_resumed: bool) -> None:
        """Compare the runs every second, until the result is known.

        Args:
            due_ns: When the limit on downtime passes.
            has_resumed: If False, the limit has passed already, and one comparison describes the end of the run.
        """
        own = self._own()
        resumed = own.length if has_resumed else max(0, own.length - self._window)
        lasting, results = LastingDeviations(own.age_at(due_ns)), None
        await asyncio.sleep(self._window - 1 if has_resumed else 0)
        while results is None:
            await asyncio.sleep(1)
            own = self._own()
            if not await self._awaited_control(own):
                self.comparison = ControlComparison(
                    error=f"the control run recorded too little in {self._file}"
                )
                return
            control = self._control
            self._responses.add_unusual(own, control, fault_ns)
            ages = RunAges(
                own.age_at(fault_ns), resumed, own.length, self._window, own.start_s - control.start_s
            )
            period = await asyncio.to_thread(PeriodComparison, own, control, ages)
            if has_resumed:
                results = lasting.results(period.deviations, ages)
            else:
                results = {measure: deviation.result for measure, deviation in period.deviations.items()}
        until = max((deviation.until for deviation in period.deviations.values()), default=0)
        self.comparison = ControlComparison(
            tuple(period.rows(results, self._trace.examples)),
            until_ns=until and (own.start_s + until) * NS_PER_S,
            is_confirmed=has_resumed,
            pause_ns=max(0, longest_pause(control.total(MeasureKind.WRITES), to_end=False) - 1) * NS_PER_S,
            write_pauses_ns={
                name: self._pause_ns(MeasureKind.WRITES, name) for name in control.named(MeasureKind.WRITES)
            },
            has_finished=self.has_finished,
            cpu_wait_share=round(period.starvation.share, 2),
            control_cpu_wait_share=round(period.starvation.control_share, 2),
            stopped_requests=self._responses.stopped_in(control, own.length),
        )

    async def _awaited_control(self, own: MeasuredSeconds) -> bool:
        """Wait until the control is about as old as this run. One that has ended stands in with its last period."""
        deadline = scaled_deadline_ns(_CONTROL_WAIT_S)
        while self._control.length < own.length - 2:
            if now_ns() > deadline or 0 < self._written_s < time.time() - _STOPPED_S:
                return self._control.length >= 2 * self._window
            await asyncio.sleep(1)
        return self._control.length >= self._window

    def _has_finished(self) -> bool:
        """Return whether the control has stopped writing, and this run has done about as much."""
        control = self._control.total(MeasureKind.WRITES)
        if longest_pause(control, to_end=True) <= 2 * longest_pause(control, to_end=False) + _CONFIRM_S:
            return False
        own = self._own().total(MeasureKind.WRITES)
        has_lasted = np.flatnonzero(own).max(initial=0) >= np.flatnonzero(control).max() - 2
        return bool(has_lasted or own.sum() >= 0.95 * control.sum())

    def failing_unusual(self, ops: Ops, workload: str, fault_ns: int) -> Ops:
        """Return the operations, with the HTTP responses that are unlike the control's counted as errors."""
        return self._responses.failing_unusual(ops, workload, self._own(), self._control, fault_ns)
