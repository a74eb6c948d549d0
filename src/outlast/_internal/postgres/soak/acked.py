"""Compares the rows on the nodes with the writes acknowledged so far, while the writer is still running.

Each validation reads the new part of the writer's recording. Two hashes are kept for each acknowledged row (17
bytes per row): the *fixed* hash of its immutable columns, and the *state* hash of the columns that an update
changes. The row count and hash sums that a node computes then show whether the node has exactly those rows. This
costs O(new ops) plus one sum over all rows.

If the sums differ, the node's rows are fetched and checked by ``RowsAsAcked``, as they are at the end of a run, in
O(ops). Operations that were not acknowledged before the validation count as indeterminate. Rows that pass are then
treated as acknowledged, so that one indeterminate insert does not force a full read at every validation.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

import numpy as np

from outlast._internal.base.wording import plural
from outlast._internal.postgres.soak.row_checker import RowsAsAcked
from outlast._internal.postgres.workloads.soak_rows import INSERT, ROW_FIELDS, ROWS, UPDATE, row_name
from outlast._internal.results.checkers.values import acked, attempted, list_of
from outlast._internal.results.history.history import FinalRead, History, NodeContent
from outlast._internal.results.history.op import I64, NEVER, Ops, Outcome
from outlast._internal.results.history.reading import read_new

NAMED_MAX: Final = 20
_HASHES: Final = 2**64
_FIRST_ROWS: Final = 4096


@dataclass(frozen=True, slots=True)
class Mark:
    """A moment on the primary, identified by its newest rows. All nodes are compared as of that moment.

    Attributes:
        newest: The ID of the newest row.
        updated: The ID up to which every row has been updated.
        at_ns: The monotonic time at which the primary was queried.
        has_skipped_rows: Whether a row beyond ``updated`` had been updated too, which the sums do not cover.
    """

    newest: int
    updated: int
    at_ns: int
    has_skipped_rows: bool = False


@dataclass(slots=True)
class Acked:
    """The rows whose writes have been acknowledged so far in a soak test, read from the writer's recorded operations.

    Attributes:
        recording: The directory that the writer records to. The writer may still be running.
    """

    recording: Path
    _batches: int = 0
    _known: np.ndarray[tuple[int], np.dtype[np.bool_]] = field(
        default_factory=lambda: np.zeros(_FIRST_ROWS, dtype=np.bool_)
    )
    _hashes: np.ndarray[tuple[int, int], np.dtype[np.int64]] = field(
        default_factory=lambda: np.zeros((2, _FIRST_ROWS), dtype=np.int64)
    )

    def is_held(self, moment: Mark, total: int, fixed: str, state: str) -> bool:
        """Read the new operations, and return whether a node's count and hash sums match the acknowledged rows.

        False can also mean that an indeterminate operation took effect. Raises HistoryError. The cost is O(new
        ops) plus one sum over all rows.

        Args:
            total: The number of rows up to ``moment.newest``.
            fixed: The sum of the hashes of the immutable columns, over the rows up to ``moment.newest``.
            state: The sum of the hashes of the columns that an update changes, over the rows up to
                ``moment.updated``.
        """
        is_chained, late = self._read_on(moment)
        upto = self._known[: moment.newest + 1]
        lost = set((np.flatnonzero(self._known[moment.newest + 1 :]) + moment.newest + 1).tolist()) - late
        return (
            is_chained
            and not lost
            and not moment.has_skipped_rows
            and int(upto.sum()) == total
            and _is_sum(self._hashes[0, : moment.newest + 1], fixed)
            and _is_sum(self._hashes[1, : moment.updated + 1], state)
        )

    def judge(self, moment: Mark, nodes: Sequence[str], rows: I64) -> list[str]:
        """Check the rows up to ``moment.newest``, and return one sentence for each problem.

        Raises HistoryError. O(ops).

        Args:
            nodes: The nodes that have these rows.
            rows: A flat array with the ``ROW_FIELDS`` of each row, read after ``moment``.
        """
        ops = _before(read_new(self.recording)[0], moment.at_ns)
        if not len(acked(ops, INSERT)):
            return []
        contents = tuple(NodeContent(node, 0, {}, {}) for node in nodes)
        final = FinalRead(nodes[0], 0, 0, moment.at_ns, {INSERT + ROWS: rows}, contents)
        open_updates = int((ops.complete_ns[attempted(ops, UPDATE)] > moment.at_ns).sum())
        finding = RowsAsAcked(open_updates=open_updates).check(History(ops, final=final), NEVER)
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
        """Store the hashes of the operations that were acknowledged since the last call.

        Returns:
            A pair: whether every update found its rows with the expected hashes, and the IDs of the rows that
                were first acknowledged after ``moment``.
        """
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
    """Return whether a server's exact sum equals the sum of ``hashes``, which wraps around at 64 bits."""
    return (int(hashes.sum()) - int(said)) % _HASHES == 0


def _before(ops: Ops, at_ns: int) -> Ops:
    """Return the operations, with those acknowledged after ``at_ns`` marked as indeterminate.

    A validation at that time may or may not see their effects.
    """
    late = (ops.complete_ns > at_ns) & ops.outcome_is(Outcome.OK)
    return replace(ops, outcome=np.where(late, np.uint8(Outcome.INFO), ops.outcome))


def _lost(ops: Ops, values: I64, named: Container[object]) -> list[str]:
    """Describe the acknowledged inserts whose row IDs now belong to other rows.

    Args:
        named: The IDs of rows that have already been reported, which are skipped.
    """
    inserts = acked(ops, INSERT)
    gone = inserts[~np.isin(ops.value[inserts], values.reshape(-1, len(ROW_FIELDS))[:, 1])]
    rows = [(int(list_of(ops, index)[0]), int(ops.value[index])) for index in gone.tolist()]
    return [
        f"row {row} ({row_name(number)}) is missing, and its ID was reused by another row"
        for row, number in rows
        if row not in named
    ]
