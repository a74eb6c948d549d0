"""Finding the first record of a time: a partition's index says near which batch, and this reads on from there.

It may run in any thread, and reads one stretch of the index and one batch, however long the partition is. Only
where deleted records were newer than those after them does it read on, to the end of that file at most.
"""

from __future__ import annotations

import os
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

import zstandard

from raftlog.errors import ProtocolError
from raftlog.store.record_batch import HEAD_BYTES, parse

UNPACKED_MAX: Final = 64 << 20
"""No more of a batch is unpacked: a few bytes may stand for gigabytes."""
_ATTRIBUTES: Final = slice(21, 23)
_FIRST_TIMESTAMP: Final = slice(27, 35)
_CODEC, _APPEND_TIME = 0x07, 0x08


class Stretch(NamedTuple):
    """A part of a partition's file that begins and ends with a batch.

    kept_from: records before this offset are deleted. then: where to look if it has none.
    """

    path: Path
    start: int
    end: int
    kept_from: int = 0
    then: Stretch | None = None


def first_at(stretch: Stretch, asked_ms: int) -> tuple[int, int]:
    """Return offset and timestamp of the first record of a stretch that is not older than asked_ms; (−1, −1) for none.

    In a batch packed with snappy or lz4, or beyond UNPACKED_MAX, it is the batch's first record. Raises OSError.
    """
    with stretch.path.open("rb") as file:
        at = stretch.start
        while at < stretch.end:
            head = parse(os.pread(file.fileno(), HEAD_BYTES, at))
            if head.max_timestamp >= asked_ms and head.base_offset + head.last_delta >= stretch.kept_from:
                readable = 0
                for delta, timestamp in _records(os.pread(file.fileno(), head.size, at), head.records):
                    if timestamp >= asked_ms and head.base_offset + delta >= stretch.kept_from:
                        return head.base_offset + delta, timestamp
                    readable += 1
                if readable < head.records or head.base_offset >= stretch.kept_from:
                    return max(head.base_offset, stretch.kept_from), head.max_timestamp
            at += head.size
    return (-1, -1) if stretch.then is None else first_at(stretch.then, asked_ms)


def _records(batch: bytes, count: int) -> Iterator[tuple[int, int]]:
    """Yield offset delta and timestamp of each record that can be read."""
    attributes = int.from_bytes(batch[_ATTRIBUTES], "big")
    if attributes & _APPEND_TIME:
        return  # all have the batch's own
    first = int.from_bytes(batch[_FIRST_TIMESTAMP], "big", signed=True)
    try:
        data = _unpacked(batch[HEAD_BYTES:], attributes & _CODEC)
        at = 0
        for _ in range(count):
            length, at = _varint(data, at)
            delta, place = _varint(data, at + 1)
            offset, _ = _varint(data, place)
            yield offset, first + delta
            at += length
    except (IndexError, ProtocolError, zlib.error, zstandard.ZstdError):
        return


def _unpacked(data: bytes, codec: int) -> bytes:
    if codec == 0:
        return data
    if codec == 1:
        return zlib.decompressobj(31).decompress(data, UNPACKED_MAX)
    if codec == 4:
        with zstandard.ZstdDecompressor().stream_reader(data) as reader:
            return reader.read(UNPACKED_MAX)
    raise ProtocolError(f"codec {codec} is not read here")


def _varint(data: bytes, at: int) -> tuple[int, int]:
    """Return the zigzag number at `at`, and where it ends. Raises IndexError beyond the end."""
    value = shift = 0
    while True:
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return (value >> 1) ^ -(value & 1), at
        shift += 7
