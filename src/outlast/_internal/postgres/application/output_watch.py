"""Follows what a program prints and answers, and keeps its run in touch with a control run if there is one."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.wording import joined
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.supervisor import supervised_task
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.postgres.application import http_settings
from outlast._internal.postgres.application.control.observation import ControlObservation
from outlast._internal.postgres.application.control.output_lines import count_lines, recurring_errors
from outlast._internal.postgres.application.control.responses import ResponseLog
from outlast._internal.postgres.application.control.row_counts import RowCounter
from outlast._internal.postgres.application.growing_files import GrowingFiles
from outlast._internal.postgres.application.response_traits import ObservedResponse
from outlast._internal.postgres.application.settings import ProgramSettings
from outlast._internal.postgres.application.watch import COMPARED_COMMITS_MAX, CommitWatch
from outlast._internal.results.checkers.causes.symptoms import first_fault_ns
from outlast._internal.results.history.comparison import MeasureKind
from outlast._internal.results.history.history import History
from outlast._internal.results.history.programs import ProgramRecord

_INTERVAL_S: Final = 1.0


class OutputWatch:
    """Adds a program's output and responses to the trace of ``watch``, between ``start`` and ``stop``."""

    def __init__(
        self, cluster: Cluster, watch: CommitWatch, settings: ProgramSettings, secrets: Sequence[str]
    ) -> None:
        self._trace, self._settings, self._secrets = watch.trace, settings, secrets
        self._responses = ResponseLog(watch.trace, http_settings.labels(settings.http), secrets)
        self._rows = RowCounter(cluster, watch, secrets)
        self._tasks: list[asyncio.Task[None]] = []
        self.control: ControlObservation | None = None
        if settings.control:
            watch.live_commits_max = COMPARED_COMMITS_MAX
            self.control = ControlObservation(
                Path(settings.control), watch.trace, self._responses, settings.learn or 0
            )

    def start(self, log: Path, responses: Path) -> None:
        responses.unlink(missing_ok=True)
        self._tasks = [supervised_task("reader of the program's output", self._follow(log, responses))]
        if self.control:
            self._tasks.append(supervised_task("counter of the program's rows", self._rows.sample()))

    async def _follow(self, log: Path, responses: Path) -> None:
        files = GrowingFiles()
        while True:
            count_lines(self._trace, files.new_text(log), now_ns(), self._settings.processes, self._secrets)
            for fields in files.new_records(responses):
                self._responses.add(ObservedResponse(*fields))
            if self.control and self.control.since_ns:
                self.control.exchange()
            await asyncio.sleep(_INTERVAL_S)

    async def stop(self) -> None:
        await stop_polling(*self._tasks)

    def completed(
        self, history: History, record: ProgramRecord, since_ns: int
    ) -> tuple[History, ProgramRecord]:
        """Add the errors that the program printed after the first fault, and the comparison with the control."""
        fault_ns, own = (
            first_fault_ns(history),
            self._trace.between(since_ns or history.start_ns, history.end_ns),
        )
        record = replace(record, printed_errors=tuple(recurring_errors(own, self._trace.examples, fault_ns)))
        if self.control is None:
            return history, record
        comparison = self.control.comparison
        unobserved = tuple(self._unobserved({measure.kind for measure in comparison.measures}))
        ops = self.control.failing_unusual(history.ops, record.workload, fault_ns)
        return replace(history, ops=ops), replace(
            record, comparison=replace(comparison, unobserved=unobserved)
        )

    def _unobserved(self, kinds: set[MeasureKind]) -> Iterator[str]:
        """Yield what a comparison of these kinds of measure does not cover."""
        if not kinds:
            return
        if MeasureKind.WRITES not in kinds:
            yield "writes (the control made none in that period)"
        if MeasureKind.QUERIES not in kinds:
            yield "the work of each process (no busy connection lasted for a second)"
        if not self._settings.http:
            yield "HTTP responses (no URL was given)"
        if not any(kind is MeasureKind.OUTPUT for kind, _ in self._trace.examples):
            yield "output (the program printed none, or buffers it)"
        if self._rows.uncounted is None:
            yield "the states of rows (they could not be counted)"
        elif self._rows.uncounted:
            yield f"the states of the rows in {joined(sorted(self._rows.uncounted))} (too many to count)"
