"""Idempotent producers: a batch that is sent again, after an answer was lost, is not appended again.

Kept per partition and producer: its epoch and its last batches, five as in Kafka, because a producer may have
five requests under way. Source: Kafka KIP-98.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Mapping, Sequence
from typing import Final

from raftlog.store.commands import Outcome
from raftlog.store.record_batch import RecordBatch

_REMEMBERED: Final = 5
PRODUCERS_MAX: Final = 10_000
"""Producers remembered a partition; the one that was silent longest is forgotten first, on every node
alike."""

Batches = tuple[tuple[int, ...], ...]
"""Epoch, first and last sequence, and offset of each. The garbage collector skips tuples of numbers."""
State = Mapping[str, Sequence[Sequence[int]]]


class Producers:
    """What one partition remembers of its producers."""

    def __init__(self, state: State | None = None) -> None:
        self._last: OrderedDict[int, Batches] = OrderedDict(
            (int(producer), tuple(map(tuple, batches))) for producer, batches in (state or {}).items()
        )

    def check(self, batch: RecordBatch) -> Outcome | None:
        """Return None when the batch is to be appended, else its answer: an earlier offset, or an error."""
        known = self._last.get(batch.producer)
        if not known:
            # It may have been forgotten, so any sequence will do (KIP-360); but see ProduceService.in_sequence().
            return None
        for epoch, first, last, offset in known:
            if (epoch, first, last) == (batch.epoch, batch.sequence, batch.sequence + batch.records - 1):
                return Outcome("", offset)
        epoch, _, last, _ = known[-1]
        if batch.epoch < epoch:
            return Outcome("INVALID_PRODUCER_EPOCH")
        expected = 0 if batch.epoch > epoch else (last + 1) & 0x7FFFFFFF
        return None if batch.sequence == expected else Outcome("OUT_OF_ORDER_SEQUENCE_NUMBER")

    def note(self, batch: RecordBatch, offset: int) -> None:
        """Remember an appended batch."""
        known = self._last.get(batch.producer, ())[1 - _REMEMBERED :]
        last = (batch.sequence + batch.records - 1) & 0x7FFFFFFF
        self._last[batch.producer] = (*known, (batch.epoch, batch.sequence, last, offset))
        self._last.move_to_end(batch.producer)
        if len(self._last) > PRODUCERS_MAX:
            self._last.popitem(last=False)

    def state(self) -> State:
        """Return what is remembered, for a snapshot."""
        return {str(producer): batches for producer, batches in self._last.items()}
