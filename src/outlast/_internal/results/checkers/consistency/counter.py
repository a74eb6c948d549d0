"""Checks that each read of a counter lies within the bounds that the additions allow.

An addition that was acknowledged before the read began must be included. Any other addition that began before
the read ended, and did not definitely fail, may be included. The bounds come from prefix sums, in O(n log n)
time.

Source: Jepsen checker.clj, counter.
"""

from __future__ import annotations

from bisect import bisect_left
from dataclasses import dataclass
from itertools import accumulate

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HistoryError
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.values import acked, attempted, each_key, nothing_to_judge, value_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, Ops, Outcome
from outlast._internal.results.history.values import written

_ADDS = ("add", "increment", "inc", "decrement", "dec")


@dataclass(frozen=True, slots=True)
class CounterBounds:
    """Checks each read that returned a value against the additions before and during it. Amounts may be negative.

    Attributes:
        initial: The counter's value before the history begins.
    """

    initial: int = 0

    @property
    def name(self) -> str:
        return "counter_bounds"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the reads that are out of bounds, ignoring the deadline. O(n log n).

        Raises:
            HistoryError: An amount is not an integer.
        """
        ops = history.ops
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        wrong: list[_Wrong] = []
        answers = acked(ops, "read").tolist()
        reads = np.array([read for read in answers if value_of(ops, read) is not None], dtype=np.int64)
        if answers and not len(reads):
            return Finding(self.name, Verdict.UNKNOWN, "no read of the counter returned a value")
        adds = dict(each_key(ops, attempted(ops, *_ADDS)))
        none = np.zeros(0, dtype=np.int64)
        for key, members in each_key(ops, reads):
            wrong += _outside(ops, adds.get(key, none), members, self.initial)
        if not wrong:
            return Finding(
                self.name, Verdict.PASS, f"all {len(reads):,} reads were within bounds", value=0, limit=0
            )
        evidence = tuple(
            Evidence(
                f"op {read} read {written(value)}, expected a value between {low} and {high}",
                ops=(read,),
                details={"value": value, "low": low, "high": high},
            )
            for read, value, low, high in wrong[:8]
        )
        return Finding(
            self.name,
            Verdict.FAIL,
            f"{len(wrong):,} of {len(reads):,} reads are out of bounds: {evidence[0].message}",
            value=len(wrong),
            limit=0,
            anomalies={"out-of-bounds": len(wrong)},
            evidence=evidence,
        )


def _amounts(ops: Ops, adds: I64) -> list[int]:
    """Return the amount of each addition. It is 1 if the operation has no value, and negated for a decrement. O(n)."""
    changes = []
    for index in adds.tolist():
        value = value_of(ops, index)
        if value is not None and type(value) is not int:
            raise HistoryError(f"op {index} adds {value!r}, which is not an integer")
        amount = 1 if value is None else value
        changes.append(-amount if ops.f_names[ops.f[index]] in ("decrement", "dec") else amount)
    return changes


_Wrong = tuple[int, JSON, int, int]
"""A read that is out of bounds, as (operation index, value read, lower bound, upper bound)."""


def _outside(ops: Ops, adds: I64, reads: I64, initial: int) -> list[_Wrong]:
    """Return the reads of one counter that are outside their bounds."""
    amount = _amounts(ops, adds)
    ok = [op for op, outcome in enumerate(ops.outcome[adds].tolist()) if outcome == int(Outcome.OK)]
    sure = _SumUntil(ops.complete_pos[adds[ok]].tolist(), [amount[place] for place in ok])
    maybe = _SumUntil(ops.invoke_pos[adds].tolist(), amount)
    violations: list[_Wrong] = []
    for read in reads.tolist():
        value = value_of(ops, read)
        acked_up, acked_down = sure.at(int(ops.invoke_pos[read]))
        begun_up, begun_down = maybe.at(int(ops.complete_pos[read]))
        low, high = initial + acked_up + begun_down, initial + begun_up + acked_down
        if type(value) is not int or not low <= value <= high:
            violations.append((read, value, low, high))
    return violations


class _SumUntil:
    """Prefix sums of the positive and of the negative amounts. They are Python integers, so they cannot overflow."""

    def __init__(self, positions: list[int], amount: list[int]) -> None:
        in_time = sorted(zip(positions, amount, strict=True))
        self.positions = [position for position, _ in in_time]
        self.up = list(accumulate((max(change, 0) for _, change in in_time), initial=0))
        self.down = list(accumulate((min(change, 0) for _, change in in_time), initial=0))

    def at(self, position: int) -> tuple[int, int]:
        """Return the sums of the positive and of the negative amounts before this position. O(log n)."""
        place = bisect_left(self.positions, position)
        return self.up[place], self.down[place]
