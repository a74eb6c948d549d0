"""Works out from the samples of a program's connections when each of its processes was at work."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from outlast.history._steady_state import PartKind, ProgramPart
from outlast.plugins.postgres._application.process_samples import ProcessSample
from outlast.units import NS_PER_S

SETTLED_NS: Final = 3 * NS_PER_S
"""The processes, listeners and locks that count are those that were there for this long before the fault."""
_RATE_SAMPLES: Final = 4
_LEAST_RATE: Final = 2 / 3


@dataclass(slots=True)
class _ProcessUse:
    """One process in one sample.

    Attributes:
        connections: Those that were not waiting.
        newest_ns: When it opened the newest connection whose peer answers.
    """

    connections: int = 0
    replies: int = 0
    newest_ns: int = 0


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
            use.replies += connection["replies"]
            if not connection["is_unanswered"]:
                use.newest_ns = max(use.newest_ns, connection["opened_ns"])
        self._samples.append((sample["at_ns"], dict(uses)))

    def parts(self, since_ns: int, fault_ns: int, locks: int) -> Iterator[ProgramPart]:
        """Yield each process's queries, and its connections if it kept several busy.

        Args:
            locks: How many advisory locks the program held throughout.
        """
        settled = [set(uses) for at_ns, uses in self._samples if fault_ns - SETTLED_NS < at_ns < fault_ns]
        usual = set.intersection(*settled) if settled else set()
        for name in sorted({name for _, uses in self._samples for name in uses}):
            series = [(at_ns, uses.get(name, _ProcessUse())) for at_ns, uses in self._samples]
            replaced = {at_ns for at_ns, uses in self._samples if name in _replaced(usual, set(uses), locks)}
            # A process that has reconnected may be idle for a good reason, such as a role that another has taken.
            working = {at_ns for at_ns, use in series if use.replies or use.newest_ns > fault_ns}
            yield ProgramPart(PartKind.QUERIES, name, tuple(sorted(working | replaced)))
            count, times = _at_full_strength(series, since_ns, fault_ns)
            if count > 1:
                yield ProgramPart(PartKind.CONNECTIONS, name, tuple(sorted(times | replaced)), count)


def _replaced(usual: set[str], connected: set[str], locks: int) -> set[str]:
    """Return the former leaders, in a program whose processes stay connected only while they hold a lock."""
    absent = usual - connected
    return absent if len(absent) <= min(locks, len(connected - usual)) else set()


def _at_full_strength(
    series: Sequence[tuple[int, _ProcessUse]], since_ns: int, fault_ns: int
) -> tuple[int, set[int]]:
    """Return a process's usual number of connections, and the times at which it had those or its usual rate.

    Either is enough: a pool that shrinks keeps its rate, and a busy machine closes no connections. Both fall when
    threads die. The number is 0 for a process that pauses by itself.
    """
    replies = [use.replies for _, use in series]
    rates = [sum(replies[max(0, end - _RATE_SAMPLES) : end]) for end in range(1, len(replies) + 1)]
    before = [index for index, (at_ns, _) in enumerate(series) if since_ns < at_ns < fault_ns]
    usual_rate = min((rates[index] for index in before[_RATE_SAMPLES:]), default=0)
    if not usual_rate:
        return 0, set()
    settled = [use.connections for at_ns, use in series if fault_ns - SETTLED_NS < at_ns < fault_ns]
    usual = min(settled, default=0)
    return usual, {
        at_ns
        for (at_ns, use), rate in zip(series, rates, strict=True)
        if use.connections >= usual or rate >= _LEAST_RATE * usual_rate
    }
