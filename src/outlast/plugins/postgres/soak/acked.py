"""Holds what nodes have, while they are written to, against what was acknowledged so far: rows, where sums differ.

The recording is read on at each look. Of each acknowledged row two hashes are kept, 17 bytes a row, so that a node's
own sums over its rows tell at once whether it holds just those. Where they do not, its rows are read and judged as the
final read's are (``RowsAsAcked``), with everything that was not acknowledged before the look as unknown. What is found
to be right is kept as if it had been acknowledged, so that one unknown insert does not cost a reading at every look.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

import numpy as np

from outlast.checkers.values import acked, list_of
from outlast.history.history import FinalRead, History, NodeContent
from outlast.history.op import I64, NEVER, Ops, Outcome
from outlast.history.reading import read_new
from outlast.history.wording import plural
from outlast.plugins.postgres.soak.rows_as_acked import RowsAsAcked
from outlast.plugins.postgres.workloads.soak_rows import INSERT, ROW_FIELDS, ROWS, UPDATE, row_name

NAMED_MAX: Final = 20
_HASHES: Final = 2**64
_FIRST_ROWS: Final = 4096


@dataclass(frozen=True, slots=True)
class Mark:
    """Of the primary, what nodes are compared as of: its newest row, the newest that says UPDATE, and when it was asked
    (monotonic ns)."""

    newest: int
    updated: int
    at_ns: int


@dataclass(slots=True)
class Acked:
    """The rows that one recording acknowledges. recording: the writer's folder, which may still grow."""

    recording: Path
    _batches: int = 0
    _known: np.ndarray[tuple[int], np.dtype[np.bool_]] = field(
        default_factory=lambda: np.zeros(_FIRST_ROWS, dtype=np.bool_)
    )
    _hashes: np.ndarray[tuple[int, int], np.dtype[np.int64]] = field(
        default_factory=lambda: np.zeros((2, _FIRST_ROWS), dtype=np.int64)
    )

    def is_held(self, moment: Mark, total: int, fixed: str, state: str) -> bool:
        """Read on, and return whether a node's count and sums of hashes are those of the acknowledged rows.

        fixed: of rows up to the newest; state: of those up to the newest updated one. False may also mean that an op
        whose end is unknown has come through. Raises HistoryError. O(new ops), and a sum over all rows.
        """
        is_chained, late = self._read_on(moment)
        upto = self._known[: moment.newest + 1]
        lost = set((np.flatnonzero(self._known[moment.newest + 1 :]) + moment.newest + 1).tolist()) - late
        return (
            is_chained
            and not lost
            and int(upto.sum()) == total
            and _is_sum(self._hashes[0, : moment.newest + 1], fixed)
            and _is_sum(self._hashes[1, : moment.updated + 1], state)
        )

    def judge(self, moment: Mark, nodes: Sequence[str], rows: I64) -> list[str]:
        """Return what is wrong with the rows up to the newest that nodes hold, one sentence each; [] when nothing is.

        rows: each one's ROW_FIELDS, one after another, read after the moment. Raises HistoryError. O(ops).
        """
        ops = _before(read_new(self.recording)[0], moment.at_ns)
        if not len(acked(ops, INSERT)):
            return []
        contents = tuple(NodeContent(node, 0, {}, {}) for node in nodes)
        final = FinalRead(nodes[0], 0, 0, moment.at_ns, {INSERT + ROWS: rows}, contents)
        finding = RowsAsAcked().check(History(ops, final=final), NEVER)
        named = {each.details.get("row") for each in finding.evidence}
        said = [each.message for each in finding.evidence] + _lost(ops, rows, named)
        if not said:
            self._keep(rows)
        more = len(said) - NAMED_MAX
        return said[:NAMED_MAX] + (
            [f"and {plural(more, 'more row differs', 'more rows differ')} from what was committed"]
            if more > 0
            else []
        )

    def _read_on(self, moment: Mark) -> tuple[bool, set[int]]:
        """Keep what is acknowledged since; returns whether each update found its rows as they were known, and which
        rows were acknowledged after the moment."""
        ops, self._batches = read_new(self.recording, self._batches)
        is_chained, late = True, set()
        for index in np.sort(acked(ops, INSERT, UPDATE)).tolist():
            told = list_of(ops, index)
            if ops.f_names[int(ops.f[index])] == INSERT:
                row, fixed, state = (int(value) for value in told)
                if int(ops.complete_ns[index]) > moment.at_ns:
                    late.add(row)
                if not self._knows(row):
                    self._put(row, fixed, state)
                continue
            for row, _number, fixed, before, after in (tuple(int(value) for value in each) for each in told):
                if self._knows(row):
                    was = self._hashes[:, row].tolist()
                    is_chained = is_chained and was[0] == fixed and was[1] in (before, after)
                elif int(ops.complete_ns[index]) > moment.at_ns:
                    late.add(row)
                self._put(row, fixed, after)
        return is_chained, late

    def _knows(self, row: int) -> bool:
        return row < len(self._known) and bool(self._known[row])

    def _put(self, row: int, fixed: int, state: int) -> None:
        if row >= len(self._known):
            more = max(len(self._known), row + 1 - len(self._known))
            self._known = np.pad(self._known, (0, more))
            self._hashes = np.pad(self._hashes, ((0, 0), (0, more)))
        self._known[row] = True
        self._hashes[:, row] = fixed, state

    def _keep(self, values: I64) -> None:
        for row, _number, fixed, state, _updated_us in values.reshape(-1, len(ROW_FIELDS)).tolist():
            self._put(row, fixed, state)


def _is_sum(hashes: I64, said: str) -> bool:
    """Return whether a server's sum, which never overflows, is that of the hashes, which does."""
    return (int(hashes.sum()) - int(said)) % _HASHES == 0


def _before(ops: Ops, at_ns: int) -> Ops:
    """Return the ops, with those that had not ended by then as unknown: a look may or may not see what they did."""
    late = (ops.complete_ns > at_ns) & ops.outcome_is(Outcome.OK)
    return replace(ops, outcome=np.where(late, np.uint8(Outcome.INFO), ops.outcome))


def _lost(ops: Ops, values: I64, named: Container[object]) -> list[str]:
    """Name acknowledged rows whose ids others have now. named: ids of rows that are told of already."""
    inserts = acked(ops, INSERT)
    gone = inserts[~np.isin(ops.value[inserts], values.reshape(-1, len(ROW_FIELDS))[:, 1])]
    rows = [(int(list_of(ops, index)[0]), int(ops.value[index])) for index in gone.tolist()]
    return [
        f"row {row} ({row_name(number)}) is missing, and its ID was reused by another row"
        for row, number in rows
        if row not in named
    ]
