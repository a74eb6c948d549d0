"""Produce and Fetch by hand: the two requests whose cost is every message's cost.

kio parses any request from its schema and is used for all others; a Produce of one batch costs it about fifty
times what it costs here. Layouts: kafka.apache.org/protocol; Produce 3 to 8, Fetch 4 to 11.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Final, NamedTuple

from raftlog.errors import ProtocolError

_I16: Final = struct.Struct(">h")
_I32: Final = struct.Struct(">i")
_I64: Final = struct.Struct(">q")
_ELEMENTS_MAX: Final = 20_000
"""Of all lists of a request together: every partition, each under a topic of its own."""
NO_REPLICA: Final = -1


class PartitionData(NamedTuple):
    """A batch for one partition."""

    topic: bytes
    partition: int
    records: bytes


class Produce(NamedTuple):
    """A Produce request."""

    transactional_id: bytes | None
    acks: int
    timeout_ms: int
    data: list[PartitionData]


class RequestReader:
    """Reads a request's body. Raises ProtocolError beyond its end, and for lengths that make no sense."""

    __slots__ = ("_elements", "at", "data")

    def __init__(self, data: bytes, at: int) -> None:
        self.data, self.at, self._elements = data, at, 0

    def number(self, form: struct.Struct) -> int:
        """Return the next number."""
        at = self.at
        self.at = at + form.size
        try:
            value: int = form.unpack_from(self.data, at)[0]
        except struct.error as error:
            raise ProtocolError("a request is truncated") from error
        return value

    def text(self) -> bytes:
        """Return the next string, "" for null."""
        return self.take(max(0, self.number(_I16)))

    def take(self, length: int) -> bytes:
        """Return the next length bytes."""
        at, end = self.at, self.at + length
        if length < 0 or end > len(self.data):
            raise ProtocolError("a request is truncated")
        self.at = end
        return self.data[at:end]

    def count(self) -> int:
        """Return the length of an array, 0 for null."""
        count = max(0, self.number(_I32))
        self._elements += count
        if self._elements > _ELEMENTS_MAX:
            raise ProtocolError(f"a request contains more than {_ELEMENTS_MAX} list elements")
        return count


def read_produce(data: bytes, at: int) -> Produce:
    """Return the Produce request in data from at on."""
    reader = RequestReader(data, at)
    length = reader.number(_I16)
    transactional_id = reader.take(length) if length >= 0 else None
    acks = reader.number(_I16)
    timeout_ms = reader.number(_I32)
    batches: list[PartitionData] = []
    for _ in range(reader.count()):
        topic = reader.text()
        for _ in range(reader.count()):
            partition = reader.number(_I32)
            batches.append(PartitionData(topic, partition, reader.take(max(0, reader.number(_I32)))))
    return Produce(transactional_id, acks, timeout_ms, batches)


def write_produce(
    version: int, results: list[tuple[PartitionData, int, int]], messages: dict[int, str]
) -> bytes:
    """Return a Produce response. results: what was asked, error code, base offset, in the order asked.

    messages: why, for some of the results, by position; only version 8 can say so.
    """
    parts = [_I32.pack(len(results))]
    for position, (asked, error, offset) in enumerate(results):
        parts.append(
            _I16.pack(len(asked.topic))
            + asked.topic
            + struct.pack(">iihqq", 1, asked.partition, error, offset, -1)
        )
        if version >= 5:
            parts.append(_I64.pack(0 if not error else -1))
        if version >= 8:
            reason = messages.get(position)
            text = reason.encode() if reason else b""
            parts.append(_I32.pack(0) + (_I16.pack(len(text)) + text if reason else _I16.pack(-1)))
    parts.append(_I32.pack(0))
    return b"".join(parts)


class PartitionFetch(NamedTuple):
    """What is asked of one partition."""

    topic: bytes
    partition: int
    offset: int
    bytes_max: int


class Fetch(NamedTuple):
    """A Fetch request. rack: the consumer's."""

    wait_ms: int
    bytes_min: int
    bytes_max: int
    wanted: list[PartitionFetch]
    rack: str = ""
    read_committed: bool = False


_FETCH_HEAD: Final = struct.Struct(">iiiib")


def read_fetch(version: int, data: bytes, at: int) -> Fetch:
    """Return the Fetch request in data from at on."""
    reader = RequestReader(data, at)
    try:
        _, wait_ms, bytes_min, bytes_max, isolation = _FETCH_HEAD.unpack_from(data, at)
    except struct.error as error:
        raise ProtocolError("a request is truncated") from error
    reader.at += _FETCH_HEAD.size + (8 if version >= 7 else 0)
    wanted: list[PartitionFetch] = []
    for _ in range(reader.count()):
        topic = reader.text()
        for _ in range(reader.count()):
            partition = reader.number(_I32)
            if version >= 9:
                reader.number(_I32)
            offset = reader.number(_I64)
            if version >= 5:
                reader.number(_I64)
            wanted.append(PartitionFetch(topic, partition, offset, reader.number(_I32)))
    if version < 11:
        return Fetch(wait_ms, bytes_min, bytes_max, wanted, "", bool(isolation))
    for _ in range(reader.count()):  # partitions to drop from a session; there are no sessions
        reader.text()
        reader.take(4 * reader.count())
    return Fetch(
        wait_ms, bytes_min, bytes_max, wanted, reader.text().decode(errors="replace"), bool(isolation)
    )


class Fetched(NamedTuple):
    """What one partition answers. end: the next offset to be written. replica: where to fetch instead.

    stable: the last stable offset. aborted: the producer and first offset of each aborted transaction in records.
    """

    asked: PartitionFetch
    error: int
    start: int
    end: int
    stable: int
    records: bytes
    replica: int = NO_REPLICA
    aborted: Sequence[tuple[int, int]] = ()


def write_fetch(version: int, fetched: list[Fetched]) -> bytes:
    """Return a Fetch response."""
    parts = [_I32.pack(0)]
    if version >= 7:
        parts.append(struct.pack(">hi", 0, 0))  # no error, no session
    parts.append(_I32.pack(len(fetched)))
    for asked, error, start, end, stable, records, replica, aborted in fetched:
        parts.append(
            _I16.pack(len(asked.topic))
            + asked.topic
            + struct.pack(">iihqq", 1, asked.partition, error, end, stable)
        )
        if version >= 5:
            parts.append(_I64.pack(start))
        parts.append(_I32.pack(len(aborted)))
        for transaction in aborted:
            parts.append(struct.pack(">qq", *transaction))
        if version >= 11:
            parts.append(_I32.pack(replica))
        parts.append(_I32.pack(len(records)))
        parts.append(records)
    return b"".join(parts)
