"""Publishes the live status of a run, in the file that ``results.history.live`` reads.

An update runs twice a second (less often during an assessment) in a separate thread.
It reads the operation counts from the memory-mapped files that the workload's workers write, and replaces the
status file atomically.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import threading
from collections.abc import AsyncIterator, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Final

import numpy as np

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import HistoryError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.polling import SAVES_CPU, poll_interval_s
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.live_outage import OutageMeter
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.results.checkers.base import Checker
from outlast._internal.results.history.history import FaultRecord
from outlast._internal.results.history.live import FILE, POINTER, Live, LiveFault
from outlast._internal.results.history.live_samples import SampleWriter
from outlast._internal.results.history.reading import LiveCounts, live_counts, recent_latencies_ms

PUBLISH_S: Final = 0.5
_UNWATCHED_PAUSE_NS: Final = 5 * NS_PER_S
"""The interval between readings of the workers' recordings during an assessment, in nanoseconds.

They are the most expensive part of a sample, and an assessment needs only the run's phase and faults.
"""


@dataclass(slots=True)
class LiveFeed:
    """Publishes the live status of one run.

    Write errors are ignored, because publishing must never end a run.

    Attributes:
        folder: The run's directory.
        recordings: The directory in which the workers record their operations.
        announce: The directories that get a pointer file with the path of the run.
        checkers: The run's checkers, which define what counts as an outage.
        outage_s: The downtime according to the final verdict, or None until that is known.
    """

    folder: Path
    recordings: Path
    lab: str
    drill: str
    system: str
    duration_s: float
    announce: Sequence[Path] = ()
    phase: str = "settling"
    verdict: str | None = None
    start_ns: int = 0
    end_ns: int = 0
    _faults: Sequence[FaultRecord] = ()
    _counts: tuple[LiveCounts, ...] = ()
    _last: tuple[int, int] = field(default=(0, 0))
    _worst_s: float = 0.0
    checkers: Sequence[Checker] = ()
    outage_s: float | None = None
    _outage: OutageMeter | None = None
    _measured_ns: int = 0
    _measured_acks: int = 0
    _samples: SampleWriter | None = None
    _counted: Live | None = None
    """The last status for which the recordings were read."""
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def begin(self, start_ns: int, faults: Sequence[FaultRecord]) -> None:
        """Note that the workload has started.

        Args:
            faults: The run's fault records. The list is updated in place during the run.
        """
        self._outage = OutageMeter(self.recordings, start_ns, self.checkers)
        self.start_ns, self._faults, self.phase = start_ns, faults, "load"

    def end(self, end_ns: int) -> None:
        """Note that the workload has ended and that the cluster is recovering."""
        self.end_ns, self.phase = end_ns, "recovering"

    @contextlib.asynccontextmanager
    async def publishing(self) -> AsyncIterator[None]:
        """Publish periodically until the block ends, and once more at its end."""
        for place in self.announce:
            _replace(place / POINTER, f"{self.folder}\n")
        self.publish()
        task = asyncio.create_task(self._keep_publishing())
        try:
            yield
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
            if self.verdict is None:
                self.phase, self.verdict = "ended without a verdict", "unknown"
            self.publish()

    def publish(self) -> None:
        """Write the current status to the status file, and add it to the stored samples."""
        with self._lock:  # the final call may overlap a periodic call that is still running in a thread
            live = self._without_counting() or self.look()
            _replace(self.folder / FILE, json.dumps(asdict(live)))
            self._samples = self._samples or SampleWriter(self.folder)
            self._samples.add(live)

    def _without_counting(self) -> Live | None:
        """Return the last counts with the current times and faults, or None if it is time to count again."""
        now, last = now_ns(), self._counted
        if not SAVES_CPU.get() or last is None or last.phase != self.phase:
            return None
        if now - last.at_ns >= _UNWATCHED_PAUSE_NS:
            return None
        faults = tuple(self._fault(record) for record in tuple(self._faults))
        return replace(last, at_ns=now, elapsed_s=self._since_start(self.end_ns or now), faults=faults)

    def look(self) -> Live:
        """Sample the run's current status."""
        now = now_ns()
        counts: tuple[LiveCounts, ...] = ()
        with contextlib.suppress(OSError, HistoryError, ValueError, IndexError):
            counts = live_counts(self.recordings) if self.start_ns else ()
        if counts:
            self._counts = counts
        # fall back to the last counts, because storing the run deletes the recordings
        counts = counts or self._counts
        ok = sum(worker.ok + worker.local for worker in counts)
        before_ns, before = self._last
        rate = (ok - before) / max(seconds_between(before_ns, now), 1e-3) if before_ns else 0.0
        p50_ms, p99_ms = (
            self._latencies(before_ns) if before_ns and ok > before and not self.end_ns else (None, None)
        )
        self._last = (now, ok)
        is_loading = bool(self.start_ns) and not self.end_ns
        outage_s = self._measure_outage(now, ok)
        self._counted = Live(
            run=self.folder.name,
            lab=self.lab,
            drill=self.drill,
            system=self.system,
            phase=self.phase,
            at_ns=now,
            elapsed_s=self._since_start(self.end_ns or now),
            duration_s=self.duration_s,
            ok=ok,
            fail=sum(worker.fail for worker in counts),
            info=sum(worker.info for worker in counts),
            open=sum(worker.open for worker in counts),
            rate_per_s=round(max(0.0, rate), 1) if is_loading else 0.0,
            outage_s=round(outage_s, 3),
            outage_worst_s=round(self._worst_s if self.outage_s is None else self.outage_s, 3),
            faults=tuple(self._fault(record) for record in tuple(self._faults)),
            verdict=self.verdict,
            p50_ms=p50_ms,
            p99_ms=p99_ms,
        )
        return self._counted

    def _measure_outage(self, now: int, acks: int) -> float:
        """Update the longest outage so far, and return the length of the current outage in seconds."""
        if self._outage is None:
            return 0.0
        until_ns = self.end_ns or now
        if self.phase in ("load", "recovering") and self._measured_ns < until_ns:
            with contextlib.suppress(OSError, HistoryError, ValueError, IndexError):
                if acks != self._measured_acks or not self._outage.is_waiting:
                    self._outage.advance(until_ns)
                self._measured_ns, self._measured_acks = until_ns, acks
        first_fault_ns = min((record.started_ns for record in tuple(self._faults)), default=0)
        self._worst_s = self._outage.longest_s(self._measured_ns, first_fault_ns)
        return 0.0 if self.end_ns else self._outage.current_s(self._measured_ns)

    def _latencies(self, since_ns: int) -> tuple[float | None, float | None]:
        """Return the median and 99th percentile latency in ms of the acks since ``since_ns``, or None for both."""
        latencies_ms = np.empty(0)
        with contextlib.suppress(OSError, HistoryError, ValueError, IndexError):
            latencies_ms = recent_latencies_ms(self.recordings, since_ns)
        if not len(latencies_ms):
            return None, None
        middle, high = np.percentile(latencies_ms, (50, 99)).tolist()
        return round(middle, 3), round(high, 3)

    def _fault(self, record: FaultRecord) -> LiveFault:
        healed_s = None if record.healed_ns is None else self._since_start(record.healed_ns)
        end_s = None if record.end_ns is None else self._since_start(record.end_ns)
        at_s, start_s = self._since_start(record.at_ns), self._since_start(record.started_ns)
        return LiveFault(record.fault, record.targets, at_s, healed_s, record.effective, start_s, end_s)

    def _since_start(self, at_ns: int) -> float:
        return round(seconds_between(self.start_ns, at_ns), 3) if self.start_ns else 0.0

    async def _keep_publishing(self) -> None:
        while True:
            await asyncio.to_thread(self.publish)
            await asyncio.sleep(poll_interval_s(PUBLISH_S))


def announced(lab: Lab) -> tuple[Path, ...]:
    """Return the directories that get a pointer to a lab's newest run.

    These are the lab's own directory, and the directory of each host that already has a pointer file.
    """
    hosts = (host.folder for host in lab.hosts.values())
    return (lab.folder, *(folder for folder in hosts if (folder / POINTER).exists()))


def _replace(path: Path, text: str) -> None:
    """Replace a file atomically. Errors are ignored, so that a full disk or a missing directory cannot end the run."""
    with contextlib.suppress(OSError):
        write_atomic(path, text)
