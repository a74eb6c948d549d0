"""Checks that everything that is enqueued is dequeued, and finds lost, unexpected and duplicated elements.

An element cannot be dequeued before its enqueue was invoked. It is lost if its enqueue was acknowledged, the
queue was later seen empty, and it was never dequeued. The queue is seen empty by a drain or by a dequeue that
returns nil. A dequeue that crashed (got no reply) may have removed any one element, and a drain that crashed may
have removed all of them, at any time after it began.

The checker computes the interval in which each element was certainly in the queue, and searches that interval for
an operation that saw the queue empty. The cost is O(n log n).

Source: Jepsen checker.clj, total-queue. The comparison with real time is Outlast's addition.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict, deque
from collections.abc import Hashable
from dataclasses import dataclass, field
from heapq import heappop, heappush

import numpy as np

from outlast._internal.base.gc_pause import pause_gc
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.values import any_of, each_key, list_of, nothing_to_judge, value_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, NEVER, Ops, Outcome
from outlast._internal.results.history.values import freeze, written

_SHOWN = 8


@dataclass(frozen=True, slots=True)
class TotalQueue:
    """Checks that the ``enqueue``, ``dequeue`` and ``drain`` operations of each queue are consistent with each other.

    Attributes:
        linearizable: Whether ``missed`` elements fail the check. An element is missed if an operation saw the queue
            empty while the element was certainly in it. Unlike a lost element, a missed element was, or may have
            been, dequeued later.
    """

    linearizable: bool = True

    @property
    def name(self) -> str:
        return "total_queue"

    def check(self, history: History, deadline: int) -> Finding:
        """Find the lost, missed, unexpected and duplicated elements. ``deadline`` is ignored. O(n log n)."""
        with pause_gc():
            return self._check(history.ops)

    def _check(self, ops: Ops) -> Finding:
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        chosen = np.flatnonzero(any_of(ops, ("enqueue", "dequeue", "drain")))
        anomalies: Counter[str] = Counter()
        evidence: list[Evidence] = []
        into = out = 0
        for _, members in each_key(ops, chosen):
            queue = _Queue.of(ops, members)
            into += sum(end < NEVER for ends in queue.acked.values() for end in ends)
            out += sum(len(taken) for taken in queue.out.values())
            for name, value, why, op in queue.violations(linearizable=self.linearizable):
                anomalies[name] += 1
                if anomalies[name] <= _SHOWN:
                    involved = () if op is None else (op,)
                    evidence.append(Evidence(f"{name}: {written(value)} {why}", ops=involved))
        guilty = [name for name in anomalies if name != "missed" or self.linearizable]
        listed = ", ".join(f"{count} {name}" for name, count in anomalies.items())
        return Finding(
            self.name,
            Verdict.FAIL if guilty else Verdict.PASS,
            f"{into:,} enqueued, {out:,} dequeued: {listed or 'no anomalies'}",
            value=anomalies["lost"],
            limit=0,
            anomalies=dict(anomalies),
            evidence=tuple(evidence),
        )


_View = tuple[int, int, int]
"""An operation that saw the queue empty, as (invocation position, completion position, index)."""

_Violation = tuple[str, Hashable, str, int | None]
"""A violation, as (anomaly, element, explanation, operation index)."""


@dataclass(slots=True)
class _Queue:
    """The operations on one queue. Each time is a position in the history's sequence of events.

    Attributes:
        tried: For each element, when its enqueues began.
        acked: For each element, when those enqueues were acknowledged, or NEVER.
        out: For each element, the (end, begin, index) of the operations that removed it.
        empty: The operations that saw the queue empty.
        crashed: When each dequeue without a reply began.
        drains: When each drain without a reply began.
    """

    tried: dict[Hashable, list[int]] = field(default_factory=lambda: defaultdict(list))
    acked: dict[Hashable, list[int]] = field(default_factory=lambda: defaultdict(list))
    out: dict[Hashable, list[tuple[int, int, int]]] = field(default_factory=lambda: defaultdict(list))
    empty: list[_View] = field(default_factory=list)
    crashed: list[int] = field(default_factory=list)
    drains: list[int] = field(default_factory=list)

    @classmethod
    def of(cls, ops: Ops, members: I64) -> _Queue:
        queue = cls()
        ok = int(Outcome.OK)
        members = members[ops.outcome[members] != int(Outcome.FAIL)]
        columns = (
            members,
            ops.outcome[members],
            ops.f[members],
            ops.invoke_pos[members],
            ops.complete_pos[members],
        )
        for op, outcome, code, begin, end in zip(*(column.tolist() for column in columns), strict=True):
            f = ops.f_names[code]
            if f == "enqueue":
                value = freeze(value_of(ops, op))
                queue.tried[value].append(begin)
                queue.acked[value].append(end if outcome == ok else NEVER)
            elif outcome != ok:
                (queue.crashed if f == "dequeue" else queue.drains).append(begin)
            elif f == "drain":
                queue.empty.append((begin, end, op))
                for element in list_of(ops, op):
                    queue.out[freeze(element)].append((end, begin, op))
            elif (answer := value_of(ops, op)) is None:
                queue.empty.append((begin, end, op))
            else:
                queue.out[freeze(answer)].append((end, begin, op))
        if None in queue.tried:  # Dequeuing a nil element looks the same as finding the queue empty.
            drains = [seen for seen in queue.empty if ops.f_names[int(ops.f[seen[2]])] == "drain"]
            if drains != queue.empty:  # the dequeues that returned nil may have removed the nil element
                queue.acked[None] = [NEVER] * len(queue.tried[None])
            queue.empty = drains
        queue.crashed.sort()
        return queue

    def violations(self, *, linearizable: bool) -> list[_Violation]:
        found = [each for value, taken in self.out.items() for each in self._too_many(value, sorted(taken))]
        missing = self._missing()
        taken_later = 0 if linearizable else len(missing) if self.drains else len(self.crashed)
        for place, (name, value, _, op) in enumerate(missing):
            if name == "lost" and taken_later:
                taken_later -= 1
                why = "was in the queue when a dequeue found it empty; a crashed operation may have removed it later"
                missing[place] = ("missed", value, why, op)
        return found + missing

    def _too_many(self, value: Hashable, taken: list[tuple[int, int, int]]) -> list[_Violation]:
        tried = sorted(self.tried.get(value, ()))
        if not tried:
            return [("unexpected", value, "was dequeued, but never enqueued", taken[0][2])]
        found: list[_Violation] = []
        for count, (end, _, op) in enumerate(taken, 1):
            if bisect_left(tried, end) >= count:
                continue
            if len(tried) < count:
                found.append(("duplicated", value, "was dequeued more often than it was enqueued", op))
            else:
                found.append(("unexpected", value, "was dequeued before its enqueue began", op))
        return found

    def _missing(self) -> list[_Violation]:
        """Return the elements that were certainly in the queue when it was seen empty.

        An operation that saw the queue empty is ignored if all the elements that it missed could have been removed
        by dequeues and drains with an unknown outcome.
        """
        first_drain = min(self.drains, default=NEVER)
        views = sorted(view for view in self.empty if view[1] <= first_drain)
        stays = self._stays()
        if self.crashed:
            counts = _counts_over([(begin, end) for begin, end, _ in views], stays)
            views = [
                view
                for view, count in zip(views, counts, strict=True)
                if count > bisect_left(self.crashed, view[1])
            ]
        begins = [begin for begin, _, _ in views]
        # For each suffix of ``views`` (the operations that saw the queue empty), find the operation that ended
        # first. That operation alone shows whether any view in the suffix ended before an element's dequeue began.
        witness: list[_View] = []
        for view in reversed(views):
            witness.append(view if not witness or view[1] < witness[-1][1] else witness[-1])
        found: list[_Violation] = []
        for begin, end, value in stays:
            later = len(views) - bisect_right(begins, begin)
            if not later or witness[later - 1][1] > end:
                continue
            op = witness[later - 1][2]
            if end == NEVER:
                found.append(("lost", value, "was acknowledged, but never dequeued", op))
            else:
                found.append(
                    (
                        "missed",
                        value,
                        "was in the queue when a dequeue found it empty, and was dequeued later",
                        op,
                    )
                )
        return found

    def _stays(self) -> list[tuple[int, int, Hashable]]:
        """Return (from, until, element) for each interval in which an element was certainly in the queue.

        An interval runs from the acknowledgement of the enqueue to the invocation of the operation that
        removed the element, or to NEVER.

        If the same value was enqueued several times, its copies are matched with dequeues so that the intervals are
        as short as possible. This takes two steps. First, each dequeue considers the copies whose enqueue began
        before the dequeue completed. It removes the copy that was acknowledged first, because no other choice
        leaves fewer copies behind. Second, the removed copies, in order of acknowledgement, are paired with the
        dequeues, in order of invocation. That is valid because the first copy to enter may have left with the first
        dequeue to begin, however late that dequeue completed.
        """
        found = []
        for value, ends in self.acked.items():
            if len(ends) == 1 and ends[0] < NEVER:
                found.append((ends[0], self.out[value][0][1] if value in self.out else NEVER, value))
                continue
            entering = deque(sorted(zip(self.tried[value], ends, strict=True)))
            there: list[int] = []
            entered, leaving = [], []
            for taken, begin, _ in sorted(self.out.get(value, ())):
                while entering and entering[0][0] < taken:
                    heappush(there, entering.popleft()[1])
                if there:
                    entered.append(heappop(there))
                    leaving.append(begin)
            pairs = zip(sorted(entered), sorted(leaving), strict=True)
            found += [(end, begin, value) for end, begin in pairs if end < NEVER]
            left = there + [end for _, end in entering]
            found += [(end, NEVER, value) for end in left if end < NEVER]
        return found


def _counts_over(views: list[tuple[int, int]], stays: list[tuple[int, int, Hashable]]) -> list[int]:
    """Return, for each interval in ``views``, how many of the intervals in ``stays`` contain it entirely.

    The views must be sorted by their start. This uses a Fenwick tree and takes O(n log n) time.
    """
    ends = sorted({end for _, end, _ in stays})
    tree = [0] * (len(ends) + 1)
    by_begin = deque(sorted((begin, end) for begin, end, _ in stays))
    entered = 0
    counts = []
    for begin, end in views:
        while by_begin and by_begin[0][0] < begin:
            place = bisect_left(ends, by_begin.popleft()[1]) + 1
            entered += 1
            while place < len(tree):
                tree[place] += 1
                place += place & -place
        place, gone = bisect_left(ends, end), 0
        while place:
            gone += tree[place]
            place -= place & -place
        counts.append(entered - gone)
    return counts
