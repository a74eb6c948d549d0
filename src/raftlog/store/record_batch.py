"""Kafka's record batch format (magic 2): the header fields that a broker reads, and the two that it sets.

A batch is normally stored exactly as the producer sent it, except for its base offset and leader epoch. The
checksum excludes those two fields so that a broker can set them. Source: kafka.apache.org/documentation,
"Record Batch".
"""

from __future__ import annotations

import struct
from typing import Final, NamedTuple

from crc32c import crc32c

from raftlog.errors import ProtocolError

HEAD: Final = struct.Struct(">qiibIhiqqqhii")
HEAD_BYTES: Final = HEAD.size
CODEC: Final = 0x07
ZSTD: Final = 4
"""The highest compression codec number."""
APPEND_TIME: Final = 0x08
TRANSACTIONAL: Final = 0x10
CONTROL: Final = 0x20
PLACE: Final = struct.Struct(">qii")
"""The first fields of a batch: base offset, length and leader epoch."""
INDEXED: Final = struct.Struct(">QIi5xhi8xq")
"""The fields for indexing: base offset, length, leader epoch, attributes, last offset delta, maximum timestamp."""
CHECKED_FROM: Final = 21
MAGIC: Final = 2
_MAX_TIME_AT: Final = 35
_APPENDING: Final = struct.Struct(">8xI11xi8xqq10x")

Appendable = tuple[memoryview, int, int, int]
"""A batch, its last offset delta, its maximum timestamp in ms, and its producer id or −1."""


class RecordBatch(NamedTuple):
    """The parsed header of a record batch.

    Attributes:
        producer: The producer id, or −1 if the producer is not idempotent.
        epoch: The producer epoch.
        sequence: The sequence number of the first record.
    """

    base_offset: int
    length: int
    records: int
    last_delta: int
    max_timestamp: int
    producer: int
    epoch: int
    sequence: int
    leader_epoch: int
    flags: int

    @property
    def size(self) -> int:
        """The size of the batch in bytes, including the 12 bytes that ``length`` does not count."""
        return self.length + 12


def parse(data: bytes | bytearray | memoryview, at: int = 0) -> RecordBatch:
    """Parse the header of the batch at position ``at``. Raises ProtocolError if it is invalid."""
    if len(data) - at < HEAD_BYTES:
        raise ProtocolError("a record batch is truncated")
    base, length, term, magic, _, flags, last, _, newest, producer, epoch, sequence, count = HEAD.unpack_from(
        data, at
    )
    if magic != MAGIC:
        raise ProtocolError(f"record batches with magic {magic} are not supported; expected magic {MAGIC}")
    if length < HEAD_BYTES - 12 or not 0 <= count <= last + 1:  # Compaction can leave empty batches.
        raise ProtocolError("a record batch's header is inconsistent")
    return RecordBatch(base, length, count, last, newest, producer, epoch, sequence, term, flags)


def check(data: bytes | bytearray) -> RecordBatch:
    """Check that ``data`` is exactly one non-empty batch with a valid checksum, and return its header.

    Raises ProtocolError otherwise.
    """
    batch = parse(data)
    if not batch.records:
        raise ProtocolError("a record batch is empty")
    if batch.length + 12 != len(data):
        raise ProtocolError(
            f"a record batch declares {batch.size} bytes, but the request contains {len(data)}"
        )
    if not is_intact(data):
        raise ProtocolError("a record batch has the wrong checksum")
    return batch


def is_intact(batch: bytes | bytearray) -> bool:
    """Whether a batch has the right checksum."""
    return crc32c(memoryview(batch)[CHECKED_FROM:]) == int.from_bytes(batch[CHECKED_FROM - 4 : CHECKED_FROM])


def with_max_timestamp(batch: bytes, max_ms: int) -> bytes:
    """Return the batch with a new maximum timestamp. The caller must fix the checksum with ``with_flags()``."""
    return b"".join((batch[:_MAX_TIME_AT], max_ms.to_bytes(8, signed=True), batch[_MAX_TIME_AT + 8 :]))


def with_flags(batch: bytes, flags: int) -> bytes:
    """Return the batch with new attributes and a recomputed checksum."""
    checked = flags.to_bytes(2, "big", signed=True) + batch[CHECKED_FROM + 2 :]
    return b"".join((batch[: CHECKED_FROM - 4], crc32c(checked).to_bytes(4, "big"), checked))


def split(data: memoryview) -> list[Appendable]:
    """Split consecutive, already validated batches without copying them. Raises struct.error."""
    batches, at = [], 0
    while at < len(data):
        length, last_delta, newest, producer = _APPENDING.unpack_from(data, at)
        batches.append((data[at : (at := at + length + 12)], last_delta, newest, producer))
    return batches
