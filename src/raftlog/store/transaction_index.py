"""Transactions as one partition sees them: their markers, which are open, and which were aborted.

Source: kafka.apache.org/documentation, "Control Batches"; Kafka KIP-98.
"""

from __future__ import annotations

import struct
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import chain
from typing import Final

from raftlog.store import record_batch
from raftlog.store.record_batch import CONTROL, HEAD, HEAD_BYTES, TRANSACTIONAL, RecordBatch

_MARKER: Final = struct.Struct(">5BhhBhiB")
"""A control record: length, attributes, two deltas; the key (version, type); the value (version, epoch); no headers."""
_TYPE_AT: Final = HEAD_BYTES + 7
_ABORT: Final = b"\0\0"


def marker(producer: int, epoch: int, at_ms: int, *, commit: bool) -> bytes:
    """Return the control batch that ends a producer's transaction in a partition."""
    record = _MARKER.pack(2 * (_MARKER.size - 1), 0, 0, 0, 2 * 4, 0, commit, 2 * 6, 0, 0, 0)  # zigzag lengths
    head = HEAD.pack(0, HEAD_BYTES - 12 + len(record), 0, 2, 0, 0, 0, at_ms, at_ms, producer, epoch, -1, 1)
    return record_batch.with_flags(head + record, TRANSACTIONAL | CONTROL)


class TransactionIndex:
    """open: the first offset of each open transaction, by its producer, oldest first.

    Aborted transactions take 16 bytes each while their records are kept. No snapshot lists them: they are in the
    indexes of the files, or are found again when those are read.
    """

    def __init__(self) -> None:
        self.open: dict[int, int] = {}
        self._aborted: dict[int, array[int]] = {}
        """By producer: the first offset of an aborted transaction, that of its marker, and so on."""

    def note(self, head: RecordBatch, offset: int, data: bytes | memoryview, at: int = 0) -> None:
        """Note the transactional batch at `at` in data, which has got this offset."""
        if not head.flags & CONTROL:
            self.open.setdefault(head.producer, offset)
            return
        first = self.open.pop(head.producer, None)
        if first is not None and data[at + _TYPE_AT : at + _TYPE_AT + 2] == _ABORT:
            self._aborted.setdefault(head.producer, array("Q")).extend((first, offset))

    def decided_end(self, end: int) -> int:
        """Return the offset before which no transaction is open. end: the partition's."""
        return next(iter(self.open.values())) if self.open else end

    def aborted_at(self, head: RecordBatch) -> int | None:
        """Return the offset of the marker that aborted a stored batch; None if none did. O(log aborted)."""
        bounds = self._aborted.get(head.producer, ()) if head.flags & TRANSACTIONAL else ()
        place = bisect_right(bounds, head.base_offset)
        return bounds[place] if place % 2 else None

    def for_read_committed(self, batches: bytes, end: int) -> tuple[bytes, list[tuple[int, int]]]:
        """Return the batches before the offset end, and the aborted transactions among them, as a Fetch lists them:
        the producer and the first offset in these batches. O(1) in a partition without transactions, else O(batches).
        """
        if not self.open and not self._aborted:
            return batches, []
        aborted: dict[int, tuple[int, int]] = {}
        at = 0
        while at < len(batches) and (head := record_batch.parse(batches, at)).base_offset < end:
            if (ended := self.aborted_at(head)) is not None:
                aborted.setdefault(ended, (head.producer, head.base_offset))
            at += head.size
        return batches[:at], list(aborted.values())

    def excerpt(self, base: int, end: int) -> tuple[list[int], list[int]]:
        """Return what resume() needs in place of the batches from base to end. O(producers + aborted among them).

        Producer, first offset and marker of each transaction aborted there; producer and first offset of each that was
        open at end and has not been committed since.
        """
        aborted: list[int] = []
        unended = {producer: first for producer, first in self.open.items() if first < end}
        for producer, bounds in self._aborted.items():
            low, high = bisect_left(bounds, base), bisect_left(bounds, end)
            for at in range(low - low % 2, high - 1, 2):
                aborted += (producer, bounds[at], bounds[at + 1])
            if high % 2:
                unended[producer] = bounds[high - 1]
        return aborted, [*chain.from_iterable(unended.items())]

    def resume(self, aborted: Sequence[int], unended: Sequence[int]) -> None:
        """Go on as if the batches of an excerpt had been noted."""
        for at in range(0, len(aborted), 3):
            self._aborted.setdefault(aborted[at], array("Q")).extend((aborted[at + 1], aborted[at + 2]))
        self.open = dict(zip(unended[::2], unended[1::2], strict=True))

    def forget_before(self, offset: int) -> None:
        """Forget the transactions that were aborted before an offset: their records are gone. O(producers)."""
        for producer, bounds in list(self._aborted.items()):
            del bounds[: bisect_right(bounds, offset) // 2 * 2]
            if not bounds:
                del self._aborted[producer]
