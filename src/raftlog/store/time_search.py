"""Finding the first record of a time, or the newest: a partition's index says near which batch, and this reads on.

It reads one stretch of the index and one batch, however long the partition is. Only where deleted records were newer
than those after them does it read on. A batch is read and unpacked in a thread; its records are gone through in turns.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing
from typing import Final, NamedTuple

from raftlog.errors import ProtocolError
from raftlog.store.batch_records import records_of, unpacked
from raftlog.store.partition_file import PartitionFile
from raftlog.store.record_batch import HEAD_BYTES, RecordBatch, parse
from raftlog.turns import Turns

NOT_FOUND: Final = (-1, -1)
"""In place of an offset and a timestamp."""


class Stretch(NamedTuple):
    """A part of a partition's file that begins and ends with a batch.

    kept_from: records before this offset are deleted. then: where to look if it has none.
    """

    file: PartitionFile
    start: int
    end: int
    kept_from: int = 0
    then: Stretch | None = None

    def since(self, asked_ms: int, then: Stretch | None = None) -> Stretch:
        """Return the part in which the index expects the first record of a time, followed by the rest and by then."""
        places, block = self.file.places, self.file.block_of(asked_ms)
        start = max(self.start, places[block])
        end = min(self.end, max(start, places[block + 1])) if block + 1 < len(places) else self.end
        return self._replace(start=start, end=end, then=self._replace(start=end, then=then))


async def first_at(stretch: Stretch, asked_ms: int, turns: Turns) -> tuple[int, int]:
    """Return offset and timestamp of the first record of a stretch that is not older than asked_ms, or NOT_FOUND.

    In a batch that cannot be read, it is the batch's first record. Raises CorruptError or OSError.
    """
    part: Stretch | None = stretch
    while part is not None:
        async with aclosing(_batches(part, turns)) as batches:
            async for at, head in batches:
                if head.max_timestamp >= asked_ms:
                    async for offset, timestamp in _times(part, at, head, turns):
                        if timestamp >= asked_ms:
                            return offset, timestamp
        part = part.then
    return NOT_FOUND


async def newest(stretches: Iterable[Stretch], turns: Turns) -> tuple[int, int]:
    """Return offset and timestamp of the first record that has the highest timestamp, or NOT_FOUND.

    stretches: one for each file. Raises CorruptError or OSError.
    """
    best = NOT_FOUND
    for stretch in sorted(stretches, key=lambda stretch: -stretch.file.newest):
        at_most_ms = stretch.file.newest
        if _rank((stretch.file.base, at_most_ms)) <= _rank(best):
            break
        found = await first_at(stretch.since(at_most_ms), at_most_ms, turns)
        best = max(best, await _newest_left(stretch, turns) if found == NOT_FOUND else found, key=_rank)
    return best


def _rank(record: tuple[int, int]) -> tuple[int, int]:
    offset, timestamp = record
    return timestamp, -offset


async def _newest_left(stretch: Stretch, turns: Turns) -> tuple[int, int]:
    """Return the newest record of a file whose index remembers a deleted one. It reads all headers and two batches."""
    partly_deleted: list[tuple[int, RecordBatch]] = []
    whole: list[tuple[int, RecordBatch]] = []
    async for at, head in _batches(stretch, turns):
        if head.base_offset < stretch.kept_from:
            partly_deleted = [(at, head)]
        elif not whole or head.max_timestamp > whole[0][1].max_timestamp:
            whole = [(at, head)]
    best = NOT_FOUND
    for at, head in partly_deleted + whole:
        async for record in _times(stretch, at, head, turns):
            best = max(best, record, key=_rank)
    return best


async def _batches(stretch: Stretch, turns: Turns) -> AsyncGenerator[tuple[int, RecordBatch]]:
    """Yield the place and header of each batch that has records left."""
    with stretch.file.path.open("rb") as opened:
        at = stretch.start
        while at < stretch.end:
            await turns.wait()
            head = parse(stretch.file.read(opened.fileno(), HEAD_BYTES, at))
            if head.records and head.base_offset + head.last_delta >= stretch.kept_from:
                yield at, head
            at += head.size


async def _times(
    stretch: Stretch, at: int, head: RecordBatch, turns: Turns
) -> AsyncGenerator[tuple[int, int]]:
    """Yield offset and timestamp of the records that a batch has left; its header stands for unreadable ones."""
    try:
        batch, data = await asyncio.to_thread(_batch_at, stretch.file, at, head.size)
        async for record in turns.each(records_of(batch, data)):
            if record.offset >= stretch.kept_from:
                yield record.offset, record.timestamp
    except ProtocolError:
        yield max(head.base_offset, stretch.kept_from), head.max_timestamp


def _batch_at(file: PartitionFile, at: int, size: int) -> tuple[bytes, bytes]:
    """Return a batch, and its records' bytes unpacked."""
    with file.path.open("rb") as opened:
        batch = file.read(opened.fileno(), size, at)
    return batch, unpacked(batch)
