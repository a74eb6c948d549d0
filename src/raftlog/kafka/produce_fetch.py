"""Purpose-built codecs for Produce and Fetch, the two requests on the path of every message.

All other requests are parsed with kio's schemas. For a Produce with one batch, kio is about fifty
times slower than this module. Source: kafka.apache.org/protocol (Produce 0 to 8, Fetch 4 to 11).
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from itertools import groupby
from typing import Final, NamedTuple

from raftlog.errors import ProtocolError

_I16: Final = struct.Struct(">h")
_I32: Final = struct.Struct(">i")
_I64: Final = struct.Struct(">q")
_ELEMENTS_MAX: Final = 20_000
"""The limit on the elements of all lists in a request.

The limit is high enough for a request that lists the most partitions that a cluster can have, even with a separate
topic entry for each partition.
"""
PRODUCE_VERSION_MIN: Final = 3
"""The first supported Produce version.

Earlier versions use an older message format. They are parsed only so that they can be rejected.
"""
_PRODUCE_VERSION_MAX: Final = 8
_FULL_FETCH_EPOCHS: Final = (0, -1)
"""The session epochs of a fetch that lists all its partitions (KIP-227)."""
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
    version: int = _PRODUCE_VERSION_MAX


class RequestReader:
    """Reads a request's body. Raises ProtocolError if it is truncated or contains an invalid length."""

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
        """Return the next string, or b"" if it is null."""
        return self.take(max(0, self.number(_I16)))

    def take(self, length: int) -> bytes:
        """Return the next length bytes."""
        at, end = self.at, self.at + length
        if length < 0 or end > len(self.data):
            raise ProtocolError("a request is truncated")
        self.at = end
        return self.data[at:end]

    def count(self) -> int:
        """Return the length of the next array, or 0 if it is null."""
        count = max(0, self.number(_I32))
        self._elements += count
        if self._elements > _ELEMENTS_MAX:
            raise ProtocolError(f"a request contains more than {_ELEMENTS_MAX} list elements")
        return count


def read_produce(data: bytes, at: int, version: int = _PRODUCE_VERSION_MAX) -> Produce:
    """Parse the Produce request whose body starts at position ``at``."""
    reader = RequestReader(data, at)
    length = reader.number(_I16) if version >= PRODUCE_VERSION_MIN else -1
    transactional_id = reader.take(length) if length >= 0 else None
    acks = reader.number(_I16)
    timeout_ms = reader.number(_I32)
    batches: list[PartitionData] = []
    for _ in range(reader.count()):
        topic = reader.text()
        for _ in range(reader.count()):
            partition = reader.number(_I32)
            batches.append(PartitionData(topic, partition, reader.take(max(0, reader.number(_I32)))))
    return Produce(transactional_id, acks, timeout_ms, batches, version)


class Produced(NamedTuple):
    """The result of producing one batch. ``message`` and ``records`` are sent only in version 8 of the response.

    Attributes:
        offset: The offset of the batch's first record.
        start: The partition's log start offset.
        message: The reason why the batch was rejected.
        records: The positions of the invalid records in the batch.
    """

    asked: PartitionData
    error: int
    offset: int = -1
    start: int = -1
    message: str = ""
    records: Sequence[int] = ()


def _text(text: bytes) -> bytes:
    return _I16.pack(len(text)) + text


def write_produce(
    version: int,
    results: Sequence[Produced | tuple[PartitionData, int, int]],
    messages: dict[int, str] | None = None,
) -> bytes:
    """Call ``encode_produce`` for users of earlier releases.

    Args:
        results: Each is a ``Produced``, or a batch with its error code and base offset.
        messages: The reasons for rejections, by position in ``results``.
    """
    complete = []
    for position, result in enumerate(results):
        if not isinstance(result, Produced):
            asked, error, offset = result
            result = Produced(asked, error, offset, start=-1 if error else 0)
        complete.append(result._replace(message=(messages or {}).get(position, result.message)))
    return encode_produce(version, complete)


def encode_produce(version: int, results: list[Produced]) -> bytes:
    """Encode a Produce response, in which each topic appears once."""
    by_topic: dict[bytes, list[Produced]] = {}
    for result in results:
        by_topic.setdefault(result.asked.topic, []).append(result)
    parts = [_I32.pack(len(by_topic))]
    for topic, of_topic in by_topic.items():
        parts += (_text(topic), _I32.pack(len(of_topic)))
        for asked, error, offset, start, message, records in of_topic:
            parts.append(struct.pack(">ihq", asked.partition, error, offset))
            if version >= 2:
                parts.append(_I64.pack(-1))  # no LogAppendTime
            if version >= 5:
                parts.append(_I64.pack(start))
            if version >= 8:
                reason = _text(message.encode()) if message else _I16.pack(-1)
                parts += (_I32.pack(len(records)), *(_I32.pack(at) + reason for at in records), reason)
    if version >= 1:
        parts.append(_I32.pack(0))
    return b"".join(parts)


class PartitionFetch(NamedTuple):
    """The part of a Fetch request for one partition. ``epoch`` is the leader epoch according to the client."""

    topic: bytes
    partition: int
    offset: int
    bytes_max: int
    epoch: int = -1


class Fetch(NamedTuple):
    """A Fetch request.

    Attributes:
        rack: The consumer's rack.
        is_replica: Whether the request claims to come from a broker.
        error: The error for which the entire request is rejected, or "".
    """

    wait_ms: int
    bytes_min: int
    bytes_max: int
    wanted: list[PartitionFetch]
    rack: str = ""
    read_committed: bool = False
    is_replica: bool = False
    error: str = ""


_FETCH_HEAD: Final = struct.Struct(">iiiib")


def read_fetch(version: int, data: bytes, at: int) -> Fetch:
    """Parse the Fetch request whose body starts at position ``at``."""
    reader = RequestReader(data, at)
    try:
        replica, wait_ms, bytes_min, bytes_max, isolation = _FETCH_HEAD.unpack_from(data, at)
    except struct.error as error:
        raise ProtocolError("a request is truncated") from error
    reader.at += _FETCH_HEAD.size
    if version >= 7:
        # Skip the session ID. raftlog never creates fetch sessions, so there is none to continue or close.
        reader.number(_I32)
        if reader.number(_I32) not in _FULL_FETCH_EPOCHS:
            return Fetch(0, 0, 0, [], error="FETCH_SESSION_ID_NOT_FOUND")
    wanted: dict[tuple[bytes, int], PartitionFetch] = {}
    for _ in range(reader.count()):
        topic = reader.text()
        for _ in range(reader.count()):
            partition = reader.number(_I32)
            epoch = reader.number(_I32) if version >= 9 else -1
            offset = reader.number(_I64)
            if version >= 5:
                reader.number(_I64)  # the log start offset of a fetching replica
            size = max(0, reader.number(_I32))
            wanted[topic, partition] = PartitionFetch(topic, partition, offset, size, epoch)
    for _ in range(reader.count() if version >= 7 else 0):  # partitions to drop from a session
        reader.text()
        reader.take(4 * reader.count())
    return Fetch(
        wait_ms,
        min(bytes_min, bytes_max),
        bytes_max,
        list(wanted.values()),
        rack=reader.text().decode(errors="replace") if version >= 11 else "",
        read_committed=isolation == 1,
        is_replica=replica >= 0,
        error="" if isolation in (0, 1) else "UNKNOWN_SERVER_ERROR",
    )


class Fetched(NamedTuple):
    """The part of a Fetch response for one partition.

    Attributes:
        start: The log start offset.
        end: The high watermark, which is the offset of the next record.
        stable: The last stable offset.
        replica: The preferred read replica, from which the consumer should fetch instead.
        aborted: Each aborted transaction's producer id, and its first offset within ``records``. It is None
            unless the consumer uses read_committed.
    """

    asked: PartitionFetch
    error: int
    start: int
    end: int
    stable: int
    records: bytes
    replica: int = NO_REPLICA
    aborted: Sequence[tuple[int, int]] | None = None


def write_fetch(version: int, fetched: list[Fetched], request_error: int = 0) -> bytes:
    """Encode a Fetch response. Consecutive partitions of the same topic share one topic entry."""
    parts = [_I32.pack(0)]
    if version >= 7:
        # The session ID is 0, which tells the client that no fetch session was created.
        parts.append(struct.pack(">hi", request_error, 0))
    topics = [(topic, list(group)) for topic, group in groupby(fetched, lambda part: part.asked.topic)]
    parts.append(_I32.pack(len(topics)))
    for topic, of_topic in topics:
        parts += (_text(topic), _I32.pack(len(of_topic)))
        for asked, error, start, end, stable, records, replica, aborted in of_topic:
            parts.append(struct.pack(">ihqq", asked.partition, error, end, stable))
            if version >= 5:
                parts.append(_I64.pack(start))
            parts.append(_I32.pack(-1 if aborted is None else len(aborted)))
            for transaction in aborted or ():
                parts.append(struct.pack(">qq", *transaction))
            if version >= 11:
                parts.append(_I32.pack(replica))
            parts += (_I32.pack(len(records)), records)
    return b"".join(parts)
