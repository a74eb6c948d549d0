"""A linearizability search for FIFO queues in which the same value may be enqueued more than once.

The general search tracks the contents of the queue, so it must order overlapping enqueues long before a dequeue
shows whether that order was right. In a FIFO queue, the k-th dequeue removes the element of the k-th enqueue.
This search therefore linearizes the two as a pair. Its state records which operations remain, and not what the
queue contains.

A pair can come next if both operations began before any remaining dequeue completed, and the enqueue began
before any remaining enqueue completed. A dequeue can return "empty" if, in addition, no remaining enqueue
must already have taken effect.

The search is depth-first. In the worst case, it is exponential in the number of concurrent operations.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from typing import Final, NamedTuple

from outlast._internal.results.checkers.linearizable.models import UNKNOWN
from outlast._internal.results.checkers.linearizable.prepare import ObjectHistory, Rival, Span
from outlast._internal.results.checkers.linearizable.search import OPEN

_SLICE: Final = 10_000
_CONFIGURATION_BYTES: Final = 600
_Done = tuple[int, int]
"""Records which operations in a list have been linearized, as (low, mask).

Operation ``n`` is linearized if ``n < low``, or if bit ``n - low`` of ``mask`` is set.
"""


class _Configuration(NamedTuple):
    """A state of the search.

    Attributes:
        used: A bit mask of the crashed enqueues (those with an unknown outcome) that are assumed to have taken
            effect.
        taken: The number of crashed dequeues that are assumed to have taken effect.
        time: The latest start time among the linearized operations.
    """

    enqueued: _Done
    dequeued: _Done
    used: int
    taken: int
    time: int


def search_pairs(queue: ObjectHistory) -> Rival | None:
    """Return a generator that runs the search on one queue's history, or None if this algorithm does not apply.

    It does not apply if nil is enqueued, because dequeuing nil looks the same as "empty". Nor does it apply if a
    dequeue with an unknown outcome has a recorded value.
    """
    spans = queue.spans()
    if any(span.call.f == "enqueue" and span.call.value is None for span in spans):
        return None
    if any(span.call.f == "dequeue" and span.end == OPEN and span.call.value != UNKNOWN for span in spans):
        return None
    return _Pairs(spans).run()


class _Pairs:
    def __init__(self, spans: list[Span]) -> None:
        self._enqueues = [span for span in spans if span.call.f == "enqueue" and span.end < OPEN]
        self._dequeues = [span for span in spans if span.call.f == "dequeue" and span.end < OPEN]
        self._crashed_dequeues = [
            span.begin for span in spans if span.call.f == "dequeue" and span.end == OPEN
        ]
        self._crashed_enqueues = [span for span in spans if span.call.f == "enqueue" and span.end == OPEN]
        self._crashed_with: dict[Hashable, int] = {}
        for place, span in enumerate(self._crashed_enqueues):
            self._crashed_with[span.call.value] = self._crashed_with.get(span.call.value, 0) | 1 << place

    def run(self) -> Rival:
        """Search depth first, and yield the estimated memory use in bytes after every ``_SLICE`` steps."""
        waiting = [_Configuration((0, 0), (0, 0), 0, 0, -1)]
        seen: dict[tuple[_Done, _Done], list[_Configuration]] = {}
        steps, blocked = 0, (-1, -1)
        while waiting:
            now = waiting.pop()
            alike = seen.setdefault(now[:2], [])
            if any(not each.used & ~now.used and each.taken <= now.taken for each in alike):
                continue
            alike.append(now)
            dequeues = _next(self._dequeues, now.dequeued)
            if not dequeues:
                return ()
            blocked = max(blocked, (dequeues[0][1].end, dequeues[0][1].op))
            waiting += reversed(list(self._following(now, dequeues)))
            steps += 1
            if steps % _SLICE == 0:
                yield (steps + len(waiting)) * _CONFIGURATION_BYTES
        return (blocked[1],)

    def _following(self, now: _Configuration, dequeues: list[tuple[int, Span]]) -> Iterator[_Configuration]:
        """Yield the configurations that linearizing one more dequeue leads to, the most promising first."""
        enqueued, dequeued, used, taken, time = now
        enqueues = _next(self._enqueues, enqueued)
        enqueue_due, dequeue_due = enqueues[0][1].end if enqueues else OPEN, dequeues[0][1].end
        for place, span in dequeues:
            if span.call.value is None and max(time, span.begin) < enqueue_due:
                yield _Configuration(enqueued, _with(dequeued, place), used, taken, max(time, span.begin))
                return
        first: dict[Hashable, tuple[int, Span]] = {}  # For each value, the enqueue that completes first.
        for place, span in enqueues:
            if span.begin < dequeue_due:
                first.setdefault(span.call.value, (place, span))
        begun: dict[Hashable, int] = {}
        with_crashed = []
        for place, span in dequeues:
            value = span.call.value
            # Of two dequeues that return the same value, try the one that completes later only if it began earlier.
            # It can then empty the queue sooner, which may explain a concurrent dequeue that returned "empty".
            if begun.get(value, OPEN) <= max(span.begin, time, enqueue_due) and value in begun:
                continue
            begun[value] = span.begin
            after = _with(dequeued, place)
            if value in first:
                at, enqueue = first[value]
                yield _Configuration(
                    _with(enqueued, at), after, used, taken, max(time, span.begin, enqueue.begin)
                )
            elif spare := self._crashed_with.get(value, 0) & ~used:
                bit = spare & -spare
                begin = self._crashed_enqueues[bit.bit_length() - 1].begin
                if begin < min(enqueue_due, dequeue_due):
                    with_crashed.append(
                        _Configuration(enqueued, after, used | bit, taken, max(time, span.begin, begin))
                    )
        yield from with_crashed
        if taken < len(self._crashed_dequeues) and (begin := self._crashed_dequeues[taken]) < dequeue_due:
            for at, enqueue in first.values():
                yield _Configuration(
                    _with(enqueued, at), dequeued, used, taken + 1, max(time, begin, enqueue.begin)
                )


def _next(spans: list[Span], done: _Done) -> list[tuple[int, Span]]:
    """Return (index, span) for each operation that may come next, in order of completion."""
    place, mask = done
    found, due = [], OPEN
    while place < len(spans) and spans[place].begin < due:
        if not mask & 1:
            found.append((place, spans[place]))
            due = min(due, spans[place].end)
        place, mask = place + 1, mask >> 1
    return sorted(found, key=lambda each: each[1].end)


def _with(done: _Done, place: int) -> _Done:
    low, mask = done
    mask |= 1 << (place - low)
    run = (~mask & (mask + 1)).bit_length() - 1
    return low + run, mask >> run
