"""Finding the first record of a time: a partition's index says near which batch, and this reads on from there.

It reads one stretch of the index and one batch, however long the partition is. Only where deleted records were newer
than those after them does it read on, to the end of that file at most. A batch is read and unpacked in a thread; its
records are gone through in turns.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import NamedTuple

from raftlog.errors import ProtocolError
from raftlog.store.batch_records import records_of, unpacked
from raftlog.store.partition_file import PartitionFile
from raftlog.store.record_batch import HEAD_BYTES, parse
from raftlog.turns import Turns


class Stretch(NamedTuple):
    """A part of a partition's file that begins and ends with a batch.

    kept_from: records before this offset are deleted. then: where to look if it has none.
    """

    file: PartitionFile
    start: int
    end: int
    kept_from: int = 0
    then: Stretch | None = None


async def first_at(stretch: Stretch, asked_ms: int, turns: Turns) -> tuple[int, int]:
    """Return offset and timestamp of the first record of a stretch that is not older than asked_ms; (−1, −1) for none.

    In a batch that cannot be read, it is the batch's first record. Raises CorruptError or OSError.
    """
    with stretch.file.path.open("rb") as opened:
        at = stretch.start
        while at < stretch.end:
            await turns.wait()
            head = parse(stretch.file.read(opened.fileno(), HEAD_BYTES, at))
            if head.max_timestamp >= asked_ms and head.base_offset + head.last_delta >= stretch.kept_from:
                readable = 0
                with contextlib.suppress(ProtocolError):
                    batch, data = await asyncio.to_thread(_batch_at, stretch.file, at, head.size)
                    async for record in turns.each(records_of(batch, data)):
                        if record.timestamp >= asked_ms and record.offset >= stretch.kept_from:
                            return record.offset, record.timestamp
                        readable += 1
                if readable < head.records or head.base_offset >= stretch.kept_from:
                    return max(head.base_offset, stretch.kept_from), head.max_timestamp
            at += head.size
    return (-1, -1) if stretch.then is None else await first_at(stretch.then, asked_ms, turns)


def _batch_at(file: PartitionFile, at: int, size: int) -> tuple[bytes, bytes]:
    """Return a batch, and its records' bytes unpacked."""
    with file.path.open("rb") as opened:
        batch = file.read(opened.fileno(), size, at)
    return batch, unpacked(batch)
