"""Two models from elle-cli, which check that a write is never visible without the writes that preceded it.

In ``comments``, the operations are ``write v`` and a ``read`` that returns the set of all values. In
``sequential``, one client writes the subkeys of a key in a fixed order. A ``read [k [v …]]`` returns their values
in reverse order, with nil for a subkey that it did not find.

Sources: elle-cli's comments.clj and sequential.clj, which are based on Jepsen's CockroachDB tests.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable
from dataclasses import dataclass
from typing import ClassVar

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.values import (
    acked,
    attempted,
    each_key,
    list_of,
    nothing_to_judge,
    value_of,
)
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import NONE, Ops
from outlast._internal.results.history.values import freeze, written

_EVIDENCE_MAX = 8


@dataclass(frozen=True, slots=True)
class Comments:
    """Checks that writes become visible in real-time order.

    If a read returns a write W, it must also return every write that was acknowledged before W began.
    """

    name: ClassVar[str] = "comments"

    def check(self, history: History, deadline: int) -> Finding:
        """Check each key separately, ignoring the deadline. O(values read + n log n)."""
        ops = history.ops
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        writes = dict(each_key(ops, attempted(ops, "write")))
        done = dict(each_key(ops, acked(ops, "write")))
        evidence: list[Evidence] = []
        count = 0
        for key, reads in each_key(ops, acked(ops, "read")):
            # Map each value to its first write, because a value that was written more than once may be visible
            # from then on. The writes are reversed so that the first one overwrites the others.
            by_value: dict[Hashable, int] = {
                freeze(value_of(ops, index)): index for index in writes.get(key, reads[:0])[::-1].tolist()
            }
            in_time = [(index, freeze(value_of(ops, index))) for index in done.get(key, reads[:0]).tolist()]
            times = [int(ops.complete_pos[index]) for index, _ in in_time]
            for read in reads.tolist():
                count += 1
                seen = {freeze(value) for value in list_of(ops, read)}
                shown = [by_value[value] for value in seen if value in by_value]
                latest = max(shown, key=lambda index: int(ops.invoke_pos[index]), default=None)
                if latest is None:
                    continue
                due = in_time[: bisect_left(times, int(ops.invoke_pos[latest]))]
                missing = [(index, value) for index, value in due if value not in seen]
                if missing:
                    write, value = missing[0]
                    message = (
                        f"op {read} saw the write of op {latest} but not {written(value)}, which was acknowledged "
                        f"before op {latest} began"
                    )
                    evidence.append(Evidence(message, (write, latest, read)))
        return _finding(
            self.name, "missing-write", evidence, f"none of {count:,} reads missed an earlier write"
        )


@dataclass(frozen=True, slots=True)
class Sequential:
    """Checks that a read that sees a write also sees the same client's earlier writes.

    A read lists the subkeys of a key from the last written to the first, so a nil must never follow a value.
    """

    name: ClassVar[str] = "sequential"

    def check(self, history: History, deadline: int) -> Finding:
        """Check each read, ignoring the deadline. O(values read).

        Raises:
            HistoryError: A read does not have the form ``[key [values]]``.
        """
        ops = history.ops
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        evidence: list[Evidence] = []
        reads = acked(ops, "read").tolist()
        for read in reads:
            values = _subkeys(ops, read)
            there = next((place for place, value in enumerate(values) if value is not None), len(values))
            if None in values[there:]:
                message = f"op {read} saw {written(values[there])}, but missed an earlier write"
                evidence.append(Evidence(message, (read,)))
        return _finding(self.name, "trailing-nil", evidence, f"none of {len(reads):,} reads had a gap")


def _subkeys(ops: Ops, read: int) -> list[object]:
    value = value_of(ops, read)
    if int(ops.key[read]) == NONE and isinstance(value, list) and len(value) == 2:
        value = value[1]
    if not isinstance(value, list):
        raise HistoryError(f"op {read}: expected a read of [key [values]], got {str(value)[:60]}")
    return value


def _finding(name: str, anomaly: str, evidence: list[Evidence], sound: str) -> Finding:
    return Finding(
        name,
        Verdict.FAIL if evidence else Verdict.PASS,
        evidence[0].message if evidence else sound,
        value=len(evidence),
        limit=0,
        anomalies={anomaly: len(evidence)} if evidence else {},
        evidence=tuple(evidence[:_EVIDENCE_MAX]),
    )
