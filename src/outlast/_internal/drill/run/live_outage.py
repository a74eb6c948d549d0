"""Measures the gaps between commits while a run is in progress.

The verdict's figure can be higher, because it ignores commits that were lost, and recoveries that did not last.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

import numpy as np

from outlast._internal.base.clock import seconds_between
from outlast._internal.drill.run.load import is_probe_name
from outlast._internal.results.checkers.availability.outage import OPEN_NS_MIN, Outage, longest_gap
from outlast._internal.results.checkers.availability.requests import REQUESTS, Access, OnRequests, Requests
from outlast._internal.results.checkers.base import Checker
from outlast._internal.results.checkers.combined import Combined
from outlast._internal.results.checkers.durability.writes import acks_of
from outlast._internal.results.checkers.programs.downtime import ProgramOutage
from outlast._internal.results.history.access import writes
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import NEVER, Ops
from outlast._internal.results.history.programs import commit_function
from outlast._internal.results.history.reading import read_recent, recordings

_PROGRAM_PAUSE_NS = 3 * OPEN_NS_MIN
"""The shortest gap between the commits of a user's program that ``_Meter.advance`` treats as a possible outage.

After such a gap, ``advance`` also searches the later commits for gaps. Outlast observes a program's commits only a
few times a second, so short gaps are normal. The threshold is therefore higher than for other workloads.
"""


@dataclass(slots=True)
class _Meter:
    """Tracks the gaps between acknowledgements, for the operations that one downtime check measures.

    Attributes:
        waiting_ns: When the current gap began, or 0 if no client is waiting.
        gaps: Finished gaps as (start, end), in time order. Each gap is longer than all later gaps. A gap is
            dropped once a later gap is at least as long. Any measurement that includes the earlier gap also includes
            the later one, so the maximum is unchanged.
    """

    outage: Outage
    requests: Requests | None
    last_ack_ns: int
    waiting_ns: int = 0
    gaps: list[tuple[int, int]] = field(default_factory=list)

    def advance(self, ops: Ops, now_ns: int) -> None:
        """Update the gaps from the operations that are in flight or that completed after the last acknowledgement."""
        history = History(ops) if self.requests is None else self.requests.view(History(ops))
        acks = ops.complete_ns[acks_of(history, self.outage.workload)]
        acks = acks[acks > self.last_ack_ns]
        if len(acks):
            if self.waiting_ns:
                self._keep(self.waiting_ns, int(acks.min()))
            newest_ns, self.waiting_ns = int(acks.max()), 0
            while self.last_ack_ns < newest_ns:
                start_ns, end_ns = self._longest(history, newest_ns)
                self._keep(start_ns, end_ns)
                # A long gap does not count if it precedes the first fault. So keep looking for gaps from its end: a
                # later, shorter gap may be the longest outage.
                long_ns = _PROGRAM_PAUSE_NS if self.outage.always_asking else OPEN_NS_MIN
                self.last_ack_ns = end_ns if end_ns - start_ns >= long_ns else newest_ns
        # Remember when the gap began. Only a buffer of the newest operations is read, and during a long outage the
        # first failed operations drop out of that buffer.
        if not self.waiting_ns and now_ns > self.last_ack_ns:
            start_ns, end_ns = self._longest(history, now_ns)
            self.waiting_ns = start_ns if end_ns > start_ns else 0

    def _longest(self, history: History, end_ns: int) -> tuple[int, int]:
        window = replace(history, start_ns=self.last_ack_ns, end_ns=end_ns)
        lasting = self.outage.lasting and not self.outage.always_asking
        gap = longest_gap(window, self.outage.workload, lasting=lasting)
        return gap.start_ns, gap.end_ns

    def _keep(self, start_ns: int, end_ns: int) -> None:
        while self.gaps and self.gaps[-1][1] - self.gaps[-1][0] <= end_ns - start_ns:
            self.gaps.pop()
        self.gaps.append((start_ns, end_ns))


class OutageMeter:
    """Measures the current and the longest outage of a running workload.

    Args:
        folder: The directory in which the workers record their operations.
        start_ns: When the workload started.
        checkers: The run's checkers. If none of them checks downtime, the writes are measured, or the reads
            if there are no writes.
    """

    def __init__(self, folder: Path, start_ns: int, checkers: Sequence[Checker] = ()) -> None:
        self._folder = folder
        self._start_ns = start_ns
        self._parts = [
            part for checker in checkers if checker.name == Outage.name for part in _parts(checker)
        ]
        self._meters: dict[object, _Meter] = {}
        self._has_writes = False

    def advance(self, now_ns: int) -> None:
        """Read what the workers have recorded since the last call. Raises HistoryError and OSError."""
        workers = recordings(self._folder)
        clients = [path for path in workers if not is_probe_name(path.name)] or workers
        for number, part in enumerate(self._parts or [None]):
            if isinstance(part, ProgramOutage):
                either = Requests((part.workload, commit_function(part.workload)))
                self._advance(number, Outage(REQUESTS, always_asking=True), either, clients, now_ns)
            elif isinstance(part, Outage):
                self._advance(number, part, None, clients, now_ns)
            elif isinstance(part, OnRequests) and isinstance(part.checker, Outage):
                self._advance(number, part.checker, part.requests, clients, now_ns)
            elif part is not None:
                # This checker measures each client separately, so each client gets its own meter.
                each = Outage(REQUESTS, always_asking=True)
                for path in clients:
                    self._advance(path, each, Requests(access=Access.WRITES), [path], now_ns)
            else:
                self._has_writes = self._has_writes or bool(writes(read_recent(clients, 0)).any())
                access = Access.WRITES if self._has_writes else Access.READS
                self._advance(number, Outage(REQUESTS), Requests(access=access), clients, now_ns)

    @property
    def is_waiting(self) -> bool:
        """Whether every measured client is in an outage. Only an acknowledgement can then change the result."""
        return bool(self._meters) and all(meter.waiting_ns for meter in self._meters.values())

    def current_s(self, now_ns: int) -> float:
        """Return how long clients have been waiting for an acknowledgement."""
        since = [meter.waiting_ns for meter in self._meters.values() if meter.waiting_ns]
        return max(0.0, seconds_between(min(since, default=now_ns), now_ns))

    def longest_s(self, now_ns: int, first_fault_ns: int = 0) -> float:
        """Return the longest outage so far. As in the verdict, time before the first fault does not count."""
        gaps = [gap for meter in self._meters.values() for gap in meter.gaps]
        gaps += [(meter.waiting_ns, now_ns) for meter in self._meters.values() if meter.waiting_ns]
        return max([0.0, *(seconds_between(max(start, first_fault_ns), end) for start, end in gaps)])

    def _advance(
        self, key: object, outage: Outage, requests: Requests | None, workers: list[Path], now_ns: int
    ) -> None:
        meter = self._meters.setdefault(key, _Meter(outage, requests, self._start_ns))
        meter.requests = requests
        ops = read_recent(workers, meter.last_ack_ns)
        # The outage calculation takes a completion time of NEVER to mean that the client is gone. During a run, the
        # client is still waiting, so replace NEVER with a time in the far future.
        is_open = ops.complete_ns == NEVER
        meter.advance(replace(ops, complete_ns=np.where(is_open, NEVER - 1, ops.complete_ns)), now_ns)


def _parts(checker: Checker) -> Iterator[Checker]:
    if isinstance(checker, Combined):
        for part in checker.parts.values():
            yield from _parts(part)
    else:
        yield checker
