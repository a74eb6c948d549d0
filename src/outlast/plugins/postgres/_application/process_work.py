"""Works out from the samples of a program's connections when each of its processes was at work."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from operator import itemgetter
from typing import Final

from outlast.history._steady_state import PartKind, ProgramPart
from outlast.plugins.postgres._application.process_samples import ProcessSample
from outlast.units import NS_PER_S

SETTLED_NS: Final = 3 * NS_PER_S
"""The processes, listeners and locks that count are those that were there for this long before the fault."""
_RATE_SAMPLES: Final = 4
_LOGIN_NS: Final = 3 * NS_PER_S // 4
"""Replies in a connection's first sample may only show that a pool has logged in."""
_LEAST_RATE_OF_CONNECTIONS: Final = 2 / 3
_LEAST_RATE_OF_PROCESSES: Final = 0.85


@dataclass(slots=True)
class _ProcessUse:
    """The processes of one name in one sample.

    Attributes:
        connections: Those that were not waiting.
        pids: The processes that got replies.
        newest_ns: When the newest connection whose peer answers was opened.
        blocked_ns: The same among the connections that wait for a reply, as for a lock.
    """

    connections: int = 0
    replies: int = 0
    pids: set[int] = field(default_factory=set)
    newest_ns: int = 0
    blocked_ns: int = 0


_Series = Sequence[tuple[int, _ProcessUse]]


class ProcessWork:
    """The use that each process made of its lasting connections."""

    def __init__(self) -> None:
        self._samples: list[tuple[int, Mapping[str, _ProcessUse]]] = []

    def add(self, sample: ProcessSample) -> None:
        """Take in the next sample."""
        uses: defaultdict[str, _ProcessUse] = defaultdict(_ProcessUse)
        for connection in sample["connections"]:
            use = uses[connection["process"]]
            use.connections += not connection["waits_since_ns"]
            is_logging_in = sample["at_ns"] < connection["opened_ns"] + _LOGIN_NS
            if connection["replies"] and not is_logging_in:
                use.replies += connection["replies"]
                use.pids.add(connection["pid"])
            if not connection["is_unanswered"]:
                use.newest_ns = max(use.newest_ns, connection["opened_ns"])
                if connection["waits_since_ns"]:
                    use.blocked_ns = max(use.blocked_ns, connection["opened_ns"])
        self._samples.append((sample["at_ns"], dict(uses)))

    def parts(self, since_ns: int, fault_ns: int, locks: int) -> Iterator[ProgramPart]:
        """Yield the queries of each name's processes, and their number and connections if several were busy.

        Args:
            locks: How many advisory locks the program held throughout.
        """
        settled = [set(uses) for at_ns, uses in self._samples if fault_ns - SETTLED_NS < at_ns < fault_ns]
        usual = set.intersection(*settled) if settled else set()
        for name in sorted({name for _, uses in self._samples for name in uses}):
            series = [(at_ns, uses.get(name, _ProcessUse())) for at_ns, uses in self._samples]
            replaced = {at_ns for at_ns, uses in self._samples if name in _replaced(usual, set(uses), locks)}
            # A former leader may be idle after it has reconnected, or wait for the lock.
            idle = {at_ns for at_ns, use in series if (use.newest_ns if locks else use.blocked_ns) > fault_ns}
            excused = replaced | idle
            working = {at_ns for at_ns, use in series if use.replies}
            yield ProgramPart(PartKind.QUERIES, name, tuple(sorted(working | excused)))
            connections = [use.connections for _, use in series]
            pids = [len(set[int]().union(*(use.pids for _, use in window))) for window in _windows(series)]
            for kind, counts, least_rate in (
                (PartKind.WORKERS, pids, _LEAST_RATE_OF_PROCESSES),
                (PartKind.CONNECTIONS, connections, _LEAST_RATE_OF_CONNECTIONS),
            ):
                count, times = _at_full_strength(series, counts, least_rate, since_ns, fault_ns)
                if count > 1:
                    times |= excused if locks else set()
                    yield ProgramPart(kind, name, tuple(sorted(times)), count)


def _replaced(usual: set[str], connected: set[str], locks: int) -> set[str]:
    """Return the former leaders, in a program whose processes stay connected only while they hold a lock."""
    absent = usual - connected
    return absent if len(absent) <= min(locks, len(connected - usual)) else set()


def _windows(series: _Series) -> Iterator[_Series]:
    """Yield each sample together with the few before it."""
    for end in range(1, len(series) + 1):
        yield series[max(0, end - _RATE_SAMPLES) : end]


def _at_full_strength(
    series: _Series, counts: Sequence[int], least_rate: float, since_ns: int, fault_ns: int
) -> tuple[int, set[int]]:
    """Return the usual count of connections or busy processes, and the times that had that count or the usual rate.

    Either is enough: a pool that shrinks keeps its rate, and a busy machine keeps the count. Both fall when workers
    die. The count is 0 for a process that pauses by itself.
    """
    times = [at_ns for at_ns, _ in series]
    rates = [sum(use.replies for _, use in window) for window in _windows(series)]
    before = [rate for at_ns, rate in zip(times, rates, strict=True) if since_ns < at_ns < fault_ns]
    usual_rate = min(before[_RATE_SAMPLES + 1 :], default=0)
    if not usual_rate:
        return 0, set()
    settled = [
        count for at_ns, count in zip(times, counts, strict=True) if fault_ns - SETTLED_NS < at_ns < fault_ns
    ]
    usual = min(settled, default=0)
    is_strong = [
        count >= usual or rate >= least_rate * usual_rate for count, rate in zip(counts, rates, strict=True)
    ]
    # A burst, as when a backlog is worked off, shows in several samples in a row, so a stretch must be longer.
    strong: set[int] = set()
    for counts_as_strong, samples in groupby(zip(is_strong, times, strict=True), key=itemgetter(0)):
        stretch = [at_ns for _, at_ns in samples]
        if counts_as_strong and len(stretch) > _RATE_SAMPLES + 1:
            strong.update(stretch)
    return usual, strong
