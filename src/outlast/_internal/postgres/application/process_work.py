"""Uses the samples of a program's connections to determine when each of its processes was working."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from operator import itemgetter
from typing import Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.postgres.application.control.trace import ActivityTrace
from outlast._internal.postgres.application.process_samples import ProcessSample
from outlast._internal.results.history.comparison import MeasureKind
from outlast._internal.results.history.steady_state import PartKind, ProgramPart

SETTLED_NS: Final = 3 * NS_PER_S
"""How long a process, listener or lock must have existed before the fault to count as part of the steady state."""
_SECOND_SAMPLES: Final = 2
_RATE_SAMPLES: Final = 4
_LOGIN_NS: Final = 3 * NS_PER_S // 4
"""How long a connection must be open before its replies count as work.

Earlier replies may be just the login of a connection that a pool has opened.
"""
_LEAST_RATE_OF_CONNECTIONS: Final = 2 / 3
_LEAST_RATE_OF_PROCESSES: Final = 0.85


@dataclass(slots=True)
class _ProcessUse:
    """The connection activity, in one sample, of all processes that have the same name.

    Attributes:
        connections: The number of connections that were not waiting for a reply.
        busy: The owner's PID for each connection that received replies, by socket inode.
        newest_ns: When the newest connection was opened, among those whose peer was responding.
        blocked_ns: When the newest connection was opened, among those whose peer was responding and that were
            waiting for a reply, for example because of a lock.
    """

    connections: int = 0
    replies: int = 0
    busy: dict[int, int] = field(default_factory=dict)
    newest_ns: int = 0
    blocked_ns: int = 0

    @property
    def busy_processes(self) -> int:
        return len(set(self.busy.values()))


_Series = Sequence[tuple[int, _ProcessUse]]


class ProcessWork:
    """Tracks how actively each process used its long-lived connections."""

    def __init__(self, trace: ActivityTrace | None = None) -> None:
        self._trace = trace or ActivityTrace()
        self._samples: list[tuple[int, Mapping[str, _ProcessUse]]] = []

    def add(self, sample: ProcessSample) -> None:
        """Add the next sample."""
        uses: defaultdict[str, _ProcessUse] = defaultdict(_ProcessUse)
        for connection in sample["connections"]:
            use = uses[connection["process"]]
            use.connections += not connection["waits_since_ns"]
            is_logging_in = sample["at_ns"] < connection["opened_ns"] + _LOGIN_NS
            if connection["replies"] and not is_logging_in:
                use.replies += connection["replies"]
                use.busy[connection["inode"]] = connection["pid"]
            if not connection["is_unanswered"]:
                use.newest_ns = max(use.newest_ns, connection["opened_ns"])
                if connection["waits_since_ns"]:
                    use.blocked_ns = max(use.blocked_ns, connection["opened_ns"])
        self._samples.append((sample["at_ns"], dict(uses)))
        for name, use in uses.items():
            self._trace.count(MeasureKind.QUERIES, name, sample["at_ns"], use.replies)
            self._trace.count(
                MeasureKind.BUSY_SESSIONS, name, sample["at_ns"], len(use.busy) / _SECOND_SAMPLES
            )

    def parts(self, since_ns: int, fault_ns: int, locks: int, from_ns: int = 0) -> Iterator[ProgramPart]:
        """Yield, for each process name, the times at which the processes of that name counted as working.

        If several processes or connections of that name were busy before the fault, also yield the times at which
        their number, or their reply rate, was back at about that level.

        Args:
            locks: How many advisory locks the program held steadily before the fault.
            from_ns: Samples between the fault and this time are skipped, which keeps a long run cheap.
        """
        samples = [sample for sample in self._samples if not fault_ns <= sample[0] < from_ns]
        settled = [set(uses) for at_ns, uses in samples if fault_ns - SETTLED_NS < at_ns < fault_ns]
        usual = set.intersection(*settled) if settled else set()
        for name in sorted({name for _, uses in samples for name in uses}):
            series = [(at_ns, uses.get(name, _ProcessUse())) for at_ns, uses in samples]
            replaced = {at_ns for at_ns, uses in samples if name in _replaced(usual, set(uses), locks)}
            # A process may have lost the advisory lock that made it the program's leader. After it reconnects, it
            # may then be idle or wait for the lock. Both count as working.
            idle = {at_ns for at_ns, use in series if (use.newest_ns if locks else use.blocked_ns) > fault_ns}
            excused = replaced | idle
            working = {at_ns for at_ns, use in series if use.replies}
            yield ProgramPart(PartKind.QUERIES, name, tuple(sorted(working | excused)))
            for part in _strengths(name, series, since_ns, fault_ns):
                times = {*part.times_ns, *excused} if locks else part.times_ns
                yield replace(part, times_ns=tuple(sorted(times)))


def _replaced(usual: set[str], connected: set[str], locks: int) -> set[str]:
    """Return the names of processes that have disconnected because others took over their advisory locks.

    In some programs, a process stays connected only while it holds a lock. The absent processes count as replaced if
    there are at least as many locks, and at least as many newly connected processes.
    """
    absent = usual - connected
    return absent if len(absent) <= min(locks, len(connected - usual)) else set()


def _summed(series: _Series, samples: int) -> _Series:
    """Return the series with replies and busy connections accumulated over a sliding window of ``samples`` samples."""
    summed = []
    for end, (at_ns, use) in enumerate(series, 1):
        window = [use for _, use in series[max(0, end - samples) : end]]
        busy = {inode: pid for use in window for inode, pid in use.busy.items()}
        summed.append((at_ns, _ProcessUse(use.connections, sum(use.replies for use in window), busy)))
    return summed


def _strengths(name: str, series: _Series, since_ns: int, fault_ns: int) -> Iterator[ProgramPart]:
    """Yield the times at which the processes called ``name`` were as active as before the fault.

    One result compares the number of busy processes, and another the number of connections. Each is yielded only if
    that number was above 1 before the fault.

    A sample passes if it reaches either the earlier number or most of the earlier reply rate. One of the two is
    enough, because each can fall in a healthy program: a shrinking pool lowers the number, and an overloaded machine
    lowers the rate. Both fall when workers die. The earlier rate is measured in the quietest second, so that a spike
    does not inflate the baseline.
    """
    seconds = [(at_ns, use) for at_ns, use in _summed(series, _SECOND_SAMPLES) if since_ns < at_ns < fault_ns]
    per_second = min((use.replies for _, use in seconds[_RATE_SAMPLES:]), default=0)
    settled = [use for at_ns, use in seconds if at_ns > fault_ns - SETTLED_NS]
    if not (per_second and settled):
        return
    usual_rate = per_second * _RATE_SAMPLES / _SECOND_SAMPLES
    recent = _summed(series, _RATE_SAMPLES)
    if (workers := min(use.busy_processes for use in settled)) > 1:
        least_rate = _LEAST_RATE_OF_PROCESSES * usual_rate
        strong = [
            (at_ns, use.busy_processes >= workers or use.replies >= least_rate) for at_ns, use in recent
        ]
        yield ProgramPart(PartKind.WORKERS, name, _lasting(strong), workers)
    if (connections := min(len(use.busy) for use in settled)) > 1:
        least_rate = _LEAST_RATE_OF_CONNECTIONS * usual_rate
        strong = [
            (at_ns, use.connections >= connections or use.replies >= least_rate) for at_ns, use in recent
        ]
        yield ProgramPart(PartKind.CONNECTIONS, name, _lasting(strong), connections)


def _lasting(samples: Sequence[tuple[int, bool]]) -> tuple[int, ...]:
    """Return the times of the samples that are True, skipping short stretches that a single burst could explain."""
    times: list[int] = []
    for is_true, group in groupby(samples, key=itemgetter(1)):
        stretch = [at_ns for at_ns, _ in group]
        if is_true and len(stretch) > _RATE_SAMPLES + 1:
            times += stretch
    return tuple(times)
