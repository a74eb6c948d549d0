"""Checks that a CDC consumer receives each acknowledged row exactly once and in order, and receives no phantoms.

The checker compares the consumer's recorded events with the acknowledged writes and the final read. A row is out
of order if it was acknowledged before another row's insert began, but arrives after that other row. The cause of
a missed or duplicated row is inferred from the slot's and the consumer's positions at the start of each streaming
session. The comparison takes O(n log n) for n rows, and explaining a missed row takes O(sessions).
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import accumulate
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.units import format_lsn
from outlast._internal.postgres.workloads.cdc import CDC
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import (
    acks_of,
    final_values,
    no_final_read,
    nothing_acknowledged,
    writes_of,
)
from outlast._internal.results.history.changes import RowDelivered, StreamBroke, StreamDrained, StreamStarted
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64

_UNUSABLE_SLOT: Final = "55000"
"""The SQLSTATE object_not_in_prerequisite_state.

An invalidated slot is only one of its causes, so ``_is_invalidation`` checks the message too.
"""
_PENDING: Final = "pending"


@dataclass(frozen=True, slots=True)
class _WrongRow:
    anomaly: str
    value: int
    cause: str
    why: str


@dataclass(frozen=True, slots=True)
class ChangeStream:
    """Checks the rows that the ``cdc`` workload's consumer received against the acknowledgements and the final read."""

    name: ClassVar[str] = "change_stream"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the anomalies, and report the first row of each type and cause as evidence. O(n log n).

        A row that the database lost is left to ``lost_writes``, unless the consumer received it. The verdict is UNKNOWN
        if the only anomalies are missing rows that could still have arrived.
        """
        if not acks_of(history, CDC).any():
            return nothing_acknowledged(self.name, 0)
        if (final := final_values(history, CDC)) is None:
            return no_final_read(self.name, 0)
        stream = _Received(history, final)
        if not stream.sessions:
            return Finding(
                self.name,
                Verdict.INVALID,
                "the consumer never started streaming, so the change stream was not tested",
                limit=0,
            )
        found = [*stream.missed(), *stream.surplus, *stream.reordered()]
        wrong = [row for row in found if row.cause != _PENDING]
        if found and not wrong:
            summary = f"the consumer was still {len(found)} rows behind at the end{found[0].why}"
            return Finding(self.name, Verdict.UNKNOWN, summary, limit=0)
        groups: dict[tuple[str, str], list[_WrongRow]] = {}
        for row in wrong:
            groups.setdefault((row.anomaly, row.cause), []).append(row)
        evidence = tuple(
            Evidence(
                f"{len(rows)} {anomaly} ({cause}): {rows[0].why}",
                (stream.op_of[rows[0].value],) if rows[0].value in stream.op_of else (),
                {"anomaly": anomaly, "cause": cause, "rows": len(rows), "value": rows[0].value},
            )
            for (anomaly, cause), rows in groups.items()
        )
        nodes = ", ".join(dict.fromkeys(session.node for session in stream.sessions))
        return Finding(
            self.name,
            Verdict.FAIL if wrong else Verdict.PASS,
            "; ".join(piece.message for piece in evidence)
            or f"{len(stream.session_of):,} rows were streamed from {nodes}, each exactly once and in order",
            value=len(wrong),
            limit=0,
            anomalies=dict(Counter(row.anomaly for row in wrong)),
            evidence=evidence,
            omitted=0,  # Nothing is omitted: each piece of evidence covers all rows of its kind.
        )


class _Received:
    """An index of the consumer's events.

    Attributes:
        session_of: The index of the session that first delivered each row. The keys are in order of arrival.
        surplus: The duplicated and phantom rows.
    """

    def __init__(self, history: History, final: I64) -> None:
        ops = self._ops = history.ops
        writes = np.flatnonzero(writes_of(history, CDC))
        self.op_of: dict[int, int] = dict(zip(ops.value[writes].tolist(), writes.tolist(), strict=True))
        self._kept = set(final.tolist())
        self._due = self._kept.intersection(ops.value[acks_of(history, CDC)].tolist())
        self._last = history.changes[-1] if history.changes else None
        self.sessions: list[StreamStarted] = []
        self.session_of: dict[int, int] = {}
        self.surplus: list[_WrongRow] = []
        for event in history.changes:
            if isinstance(event, StreamStarted):
                self.sessions.append(event)
            elif isinstance(event, RowDelivered):
                self._take(event, history.final.timeline if history.final else 0)
        self._arrived = [value for value in self.session_of if value in self._kept and value in self.op_of]
        self._newest = list(accumulate((int(ops.invoke_pos[self.op_of[row]]) for row in self._arrived), max))

    def _take(self, row: RowDelivered, final_timeline: int) -> None:
        number, session = len(self.sessions) - 1, self.sessions[-1]
        sent = f"{session.node} sent the commit at {format_lsn(row.lsn)} on timeline {session.timeline}"
        if row.value in self.session_of:
            is_resent = self.session_of[row.value] < number and session.slot_lsn < row.lsn
            why = f"{sent} again; its slot was at {format_lsn(session.slot_lsn)}"
            self.surplus.append(
                _WrongRow("duplicated", row.value, "slot-behind" if is_resent else "unexplained", why)
            )
        elif row.value not in self._kept:
            cause = "ahead-of-standby" if session.timeline < final_timeline else "unexplained"
            why = f"{sent}, but the row is not in the table"
            self.surplus.append(_WrongRow("phantom", row.value, cause, why))
        self.session_of.setdefault(row.value, number)

    def _overtaken_at(self, value: int) -> int:
        """Return the index of the first received row whose insert began after the row ``value`` was acknowledged.

        Transactions are streamed in commit order, so the row ``value`` should have arrived before that row. If no
        such row was received, return the number of received rows.
        """
        return bisect_right(self._newest, int(self._ops.complete_pos[self.op_of[value]]))

    def reordered(self) -> Iterator[_WrongRow]:
        """Yield the acknowledged rows that arrived after a row that was committed later."""
        for place, value in enumerate(self._arrived):
            if value in self._due and (at := self._overtaken_at(value)) < place:
                why = f"row {value} arrived after row {self._arrived[at]}, although it was committed first"
                yield _WrongRow("reordered", value, "unexplained", why)

    def missed(self) -> Iterator[_WrongRow]:
        """Yield the acknowledged rows of the table that never arrived."""
        last = self._last
        for value in sorted(self._due - self.session_of.keys(), key=self.op_of.__getitem__):
            if (at := self._overtaken_at(value)) < len(self._arrived):
                cause = self._skipped(value, self.session_of[self._arrived[at]] + 1)
            elif isinstance(last, StreamDrained):
                cause = self._skipped(value, len(self.sessions))
            elif isinstance(last, StreamBroke) and _is_invalidation(last):
                cause = "slot-invalidated", last.message
            else:
                cause = _PENDING, f": {last.message}" if isinstance(last, StreamBroke) else ""
            yield _WrongRow("missed", value, *cause)

    def _skipped(self, value: int, sessions: int) -> tuple[str, str]:
        """Return the cause and an explanation for a row that the stream skipped.

        ``sessions`` is the number of streaming sessions to examine, counted from the first.
        """
        op = self.op_of[value]
        lsn, timeline = int(self._ops.lsn[op]), int(self._ops.timeline[op])
        for before, session in zip(self.sessions, self.sessions[1:sessions], strict=False):
            slot, confirmed = format_lsn(session.slot_lsn), format_lsn(session.confirmed_lsn)
            gap = f"at {slot}; the consumer had confirmed {confirmed}"
            if session.created and lsn <= session.slot_lsn:
                return "slot-gone", f"{session.node} had no replication slot, and a new one was created {gap}"
            if lsn <= session.slot_lsn and session.confirmed_lsn < session.slot_lsn:
                return "slot-ahead", f"the slot on {session.node} was {gap}"
            if before.timeline < timeline and lsn <= session.offset_lsn:
                offset = f"{format_lsn(session.offset_lsn)} of timeline {before.timeline}"
                cause, who = (
                    ("origin-ahead", "the replication origin")
                    if session.origin
                    else ("offset-ahead", "the consumer")
                )
                return cause, f"{who} resumed at {offset}, skipping new commits on timeline {timeline}"
        return "unexplained", f"the stream advanced past {format_lsn(lsn)} without delivering row {value}"


def _is_invalidation(broke: StreamBroke) -> bool:
    return broke.sqlstate == _UNUSABLE_SLOT and "invalidated" in broke.message
