"""Encodes and decodes the five Kafka requests that the basic workload needs. This module does no I/O.

Each request uses one version, which all brokers since 0.11 support (KIP-896). The module also reads and
writes uncompressed record batches of format version 2.

Source: https://kafka.apache.org/protocol.html
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

PRODUCE: Final = (0, 3)
FETCH: Final = (1, 4)
LIST_OFFSETS: Final = (2, 1)
METADATA: Final = (3, 4)
CREATE_TOPICS: Final = (19, 2)

EARLIEST: Final = -2
LATEST: Final = -1
CLIENT_ID: Final = "outlast"

UNKNOWN_TOPIC: Final = 3
LEADER_NOT_AVAILABLE: Final = 5
TOPIC_EXISTS: Final = 36

ERRORS: Final = {
    1: "OFFSET_OUT_OF_RANGE",
    2: "CORRUPT_MESSAGE",
    3: "UNKNOWN_TOPIC_OR_PARTITION",
    5: "LEADER_NOT_AVAILABLE",
    6: "NOT_LEADER_OR_FOLLOWER",
    7: "REQUEST_TIMED_OUT",
    10: "MESSAGE_TOO_LARGE",
    14: "COORDINATOR_LOAD_IN_PROGRESS",
    15: "COORDINATOR_NOT_AVAILABLE",
    16: "NOT_COORDINATOR",
    17: "INVALID_TOPIC_EXCEPTION",
    19: "NOT_ENOUGH_REPLICAS",
    20: "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    22: "ILLEGAL_GENERATION",
    25: "UNKNOWN_MEMBER_ID",
    27: "REBALANCE_IN_PROGRESS",
    29: "TOPIC_AUTHORIZATION_FAILED",
    30: "GROUP_AUTHORIZATION_FAILED",
    35: "UNSUPPORTED_VERSION",
    36: "TOPIC_ALREADY_EXISTS",
    38: "INVALID_REPLICATION_FACTOR",
    41: "NOT_CONTROLLER",
    44: "POLICY_VIOLATION",
    45: "OUT_OF_ORDER_SEQUENCE_NUMBER",
    47: "INVALID_PRODUCER_EPOCH",
    48: "INVALID_TXN_STATE",
    49: "INVALID_PRODUCER_ID_MAPPING",
    50: "INVALID_TRANSACTION_TIMEOUT",
    51: "CONCURRENT_TRANSACTIONS",
    53: "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
    79: "MEMBER_ID_REQUIRED",
    87: "INVALID_RECORD",
    88: "UNSTABLE_OFFSET_COMMIT",
    89: "THROTTLING_QUOTA_EXCEEDED",
}

_BATCH: Final = struct.Struct(">qiibIhiqqqhii")
_CODEC_MASK: Final = 0x07
_TRANSACTIONAL: Final = 0x10
_CONTROL: Final = 0x20


def error_name(code: int) -> str:
    """Return an error code's name."""
    return ERRORS.get(code, f"error {code}")


@dataclass(frozen=True, slots=True)
class Metadata:
    """The brokers and partition leaders of a topic.

    Attributes:
        brokers: Each broker's host and port, by id.
        leaders: The id of each partition's leader, or -1 if it has none.
        error: The topic's error code.
    """

    brokers: dict[int, tuple[str, int]]
    controller: int
    leaders: dict[int, int]
    error: int


class FetchedBatches(NamedTuple):
    """The record batches of a Fetch response.

    Attributes:
        aborted: The first offset and the producer id of each aborted transaction in the batches.
    """

    batches: bytes
    aborted: Sequence[tuple[int, int]]


class Reader:
    """Reads big-endian values from a response, in order. Raises ValueError if the response is truncated."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._at = 0

    def _take(self, form: str) -> int:
        size = struct.calcsize(form)
        if self._at + size > len(self._data):
            raise ValueError("the response is truncated")
        (value,) = struct.unpack_from(form, self._data, self._at)
        self._at += size
        return int(value)

    def i8(self) -> int:
        return self._take(">b")

    def i16(self) -> int:
        return self._take(">h")

    def i32(self) -> int:
        return self._take(">i")

    def i64(self) -> int:
        return self._take(">q")

    def text(self) -> str:
        """Read a string. Null becomes ""."""
        return self._bytes(self.i16()).decode(errors="replace")

    def unsigned(self) -> int:
        """Read an unsigned varint."""
        byte = self._take(">B")
        return byte if byte < 0x80 else byte & 0x7F | self.unsigned() << 7

    def compact_text(self) -> str:
        """Read a compact string, as used by versions with tagged fields. Null becomes ""."""
        return self._bytes(self.unsigned() - 1).decode(errors="replace")

    def blob(self) -> bytes:
        """Read a byte array. Null becomes b""."""
        return self._bytes(self.i32())

    def count(self) -> int:
        """Read the length of an array. A null array has length 0."""
        return max(0, self.i32())

    def _bytes(self, length: int) -> bytes:
        length = max(0, length)
        if self._at + length > len(self._data):
            raise ValueError("the response is truncated")
        part = self._data[self._at : self._at + length]
        self._at += length
        return part


def text(value: str) -> bytes:
    """Encode a string."""
    data = value.encode()
    return struct.pack(">h", len(data)) + data


def request(kind: tuple[int, int], correlation: int, body: bytes) -> bytes:
    """Return a complete request: the length prefix, the header and the body."""
    head = struct.pack(">hhi", *kind, correlation) + text(CLIENT_ID)
    return struct.pack(">i", len(head) + len(body)) + head + body


def metadata_body(topic: str) -> bytes:
    """Encode a Metadata request. Auto-creation is off, because it would use the broker's default partition count."""
    return struct.pack(">i", 1) + text(topic) + b"\0"


def read_metadata(data: bytes) -> Metadata:
    """Decode a Metadata response."""
    reader = Reader(data)
    reader.i32()
    brokers = {}
    for _ in range(reader.count()):
        node, host, port = reader.i32(), reader.text(), reader.i32()
        reader.text()
        brokers[node] = (host, port)
    reader.text()
    controller = reader.i32()
    error, leaders = UNKNOWN_TOPIC, {}
    for _ in range(reader.count()):
        error = reader.i16()
        reader.text()
        reader.i8()
        for _ in range(reader.count()):
            reader.i16()
            partition, leader = reader.i32(), reader.i32()
            for _ in range(reader.count()):
                reader.i32()
            for _ in range(reader.count()):
                reader.i32()
            leaders[partition] = leader
    return Metadata(brokers, controller, leaders, error)


def create_topic_body(
    topic: str, partitions: int, replicas: int, timeout_ms: int, retention_mib: int = 0
) -> bytes:
    """Encode a CreateTopics request, with ``min.insync.replicas`` set to a majority of the replicas.

    Args:
        retention_mib: The size limit of each partition, or 0 for the broker's default.
    """
    settings = {"min.insync.replicas": replicas // 2 + 1}
    if retention_mib:  # retention deletes entire segments, so keep the segments small
        settings |= {"retention.bytes": retention_mib << 20, "segment.bytes": 1 << 20}
    configs = struct.pack(">i", len(settings))
    configs += b"".join(text(name) + text(str(value)) for name, value in settings.items())
    entry = text(topic) + struct.pack(">ih", partitions, replicas) + struct.pack(">i", 0) + configs
    return struct.pack(">i", 1) + entry + struct.pack(">ib", timeout_ms, 0)


def read_created(data: bytes) -> tuple[int, str]:
    """Decode a CreateTopics response as (error, error message)."""
    reader = Reader(data)
    reader.i32()
    if not reader.count():
        return 0, ""
    reader.text()
    return reader.i16(), reader.text()


def produce_body(
    topic: str, partition: int, batch: bytes, timeout_ms: int, transactional_id: str = ""
) -> bytes:
    """Encode a Produce request for one batch, with acks=all."""
    return (
        (text(transactional_id) if transactional_id else struct.pack(">h", -1))
        + struct.pack(">hii", -1, timeout_ms, 1)
        + text(topic)
        + struct.pack(">iii", 1, partition, len(batch))
        + batch
    )


def read_produced(data: bytes) -> tuple[int, int]:
    """Decode a Produce response as (error, base offset)."""
    reader = Reader(data)
    reader.count()
    reader.text()
    reader.count()
    reader.i32()
    return reader.i16(), reader.i64()


def list_offsets_body(topic: str, partition: int, at: int) -> bytes:
    """Encode a ListOffsets request. ``at`` is ``EARLIEST`` or ``LATEST``."""
    return struct.pack(">ii", -1, 1) + text(topic) + struct.pack(">iiq", 1, partition, at)


def read_offset(data: bytes) -> tuple[int, int]:
    """Decode a ListOffsets response as (error, offset)."""
    reader = Reader(data)
    reader.count()
    reader.text()
    reader.count()
    reader.i32()
    error = reader.i16()
    reader.i64()
    return error, reader.i64()


def fetch_body(
    topic: str, partition: int, offset: int, bytes_max: int, wait_ms: int, *, read_committed: bool = False
) -> bytes:
    """Encode a Fetch request for one partition, starting at ``offset``."""
    return (
        struct.pack(">iiiibi", -1, wait_ms, 1, bytes_max, read_committed, 1)
        + text(topic)
        + struct.pack(">iiqi", 1, partition, offset, bytes_max)
    )


def read_fetched(data: bytes) -> tuple[int, FetchedBatches]:
    """Decode a Fetch response as (error, batches)."""
    reader = Reader(data)
    reader.i32()
    if not reader.count():
        return 0, FetchedBatches(b"", ())
    reader.text()
    reader.count()
    reader.i32()
    error = reader.i16()
    reader.i64()
    reader.i64()
    listed = [(reader.i64(), reader.i64()) for _ in range(reader.count())]
    return error, FetchedBatches(reader.blob(), [(first, producer) for producer, first in listed])


def record_batch(value: bytes, at_ms: int) -> bytes:
    """Return a batch of one record without a key."""
    return batch_of([value], at_ms, None)


def batch_of(
    values: Sequence[bytes], at_ms: int, producer: tuple[int, int, int] | None, *, transactional: bool = True
) -> bytes:
    """Return a batch of records without keys.

    Args:
        producer: The producer id, epoch and first sequence number, or None for a non-idempotent producer.
    """
    flags, count = _TRANSACTIONAL if producer and transactional else 0, len(values)
    tail = struct.pack(">hiqqqhii", flags, count - 1, at_ms, at_ms, *(producer or (-1, -1, -1)), count)
    for delta, value in enumerate(values):
        record = b"\0\0" + _varint(delta) + _varint(-1) + _varint(len(value)) + value + b"\0"
        tail += _varint(len(record)) + record
    head = struct.pack(">qiibI", 0, 9 + len(tail), -1, 2, crc32c(tail))
    return head + tail


def records(batches: bytes, aborted: Sequence[tuple[int, int]] = ()) -> Iterator[tuple[int, bytes]]:
    """Yield the offset and value of each record. A truncated batch at the end is ignored.

    Args:
        aborted: The aborted transactions, as in ``FetchedBatches``. The records of an aborted transaction are
            skipped, up to its producer's next control marker.

    Raises:
        ValueError: A batch is compressed, or its magic byte is not 2.
    """
    at, ahead, aborting = 0, sorted(aborted, reverse=True), set[int]()
    while at + _BATCH.size <= len(batches):
        base, length, _, magic, _, attributes, last_delta, _, _, producer, _, _, count = _BATCH.unpack_from(
            batches, at
        )
        end = at + 12 + length
        if end > len(batches):
            return
        if magic != 2:
            raise ValueError(f"unsupported record batch format (magic byte {magic})")
        if attributes & _CODEC_MASK:
            raise ValueError(
                "received a compressed record batch, although all batches were sent uncompressed"
            )
        while ahead and ahead[-1][0] <= base + last_delta:
            aborting.add(ahead.pop()[1])
        if attributes & _CONTROL:
            aborting.discard(producer)
        elif not (attributes & _TRANSACTIONAL and producer in aborting):
            yield from _records_of(batches, at + _BATCH.size, base, count)
        at = end


def batches_end(batches: bytes, offset: int) -> int:
    """Return the offset after the last complete batch, or ``offset`` if there is none.

    A consumer that continues from there also gets past gaps and control markers.
    """
    at = 0
    while at + _BATCH.size <= len(batches):
        base, length, _, _, _, _, last_delta, *_ = _BATCH.unpack_from(batches, at)
        at += 12 + length
        if at > len(batches):
            break
        offset = base + last_delta + 1
    return offset


def _records_of(data: bytes, at: int, base: int, count: int) -> Iterator[tuple[int, bytes]]:
    for _ in range(count):
        length, at = _read_varint(data, at)
        end = at + length
        _, at = _read_varint(data, at + 1)
        delta, at = _read_varint(data, at)
        key, at = _read_varint(data, at)
        size, at = _read_varint(data, at + max(0, key))
        yield base + delta, data[at : at + max(0, size)]
        at = end


def _varint(value: int) -> bytes:
    """Encode a zigzag varint."""
    left = value << 1 if value >= 0 else (~value << 1) | 1
    out = bytearray()
    while left > 0x7F:
        out.append(left & 0x7F | 0x80)
        left >>= 7
    out.append(left)
    return bytes(out)


def _read_varint(data: bytes, at: int) -> tuple[int, int]:
    """Decode a zigzag varint, and return it with the position that follows it."""
    shift = value = 0
    while True:
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return (value >> 1) ^ -(value & 1), at
        shift += 7


def _crc_table() -> Sequence[int]:
    table = []
    for byte in range(256):
        for _ in range(8):
            byte = byte >> 1 ^ (0x82F63B78 if byte & 1 else 0)
        table.append(byte)
    return tuple(table)


_CRC_TABLE: Final = _crc_table()


def crc32c(data: bytes) -> int:
    """Return the CRC-32C (Castagnoli) checksum for a record batch.

    It takes about 60 ns per byte, which is acceptable because the workloads' messages are short.
    """
    crc = 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ _CRC_TABLE[(crc ^ byte) & 0xFF]
    return crc ^ 0xFFFFFFFF
