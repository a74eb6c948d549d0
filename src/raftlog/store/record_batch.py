"""Kafka's record batch (magic 2): the few header fields that a broker reads, and the two it sets.

A batch is kept byte for byte as the producer sent it, save its base offset and leader epoch, which its
checksum leaves out for this purpose. Source: kafka.apache.org/documentation, "Record RecordBatch".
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
"""The highest codec."""
APPEND_TIME: Final = 0x08
TRANSACTIONAL: Final = 0x10
CONTROL: Final = 0x20
PLACE: Final = struct.Struct(">qii")
"""How a batch begins: base offset, length, leader epoch."""
INDEXED: Final = struct.Struct(">QIi5xhi8xq")
"""What an index needs: base offset, length, leader epoch, attributes, last offset delta, latest timestamp."""
CHECKED_FROM: Final = 21
MAGIC: Final = 2
_MAX_TIME_AT: Final = 35
_APPENDING: Final = struct.Struct(">8xI11xi8xqq10x")

Appendable = tuple[memoryview, int, int, int]
"""A batch, its last offset delta, its latest timestamp in ms, and its producer's id or −1."""


class RecordBatch(NamedTuple):
    """What is read of a batch's header. sequence: of its first record; producer: −1 when it is not idempotent."""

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
        """Bytes of the whole batch."""
        return self.length + 12


def parse(data: bytes | bytearray | memoryview, at: int = 0) -> RecordBatch:
    """Return the header of the batch at `at`. Raises ProtocolError when it is not one."""
    if len(data) - at < HEAD_BYTES:
        raise ProtocolError("a record batch is truncated")
    base, length, term, magic, _, flags, last, _, newest, producer, epoch, sequence, count = HEAD.unpack_from(
        data, at
    )
    if magic != MAGIC:
        raise ProtocolError(f"record batches with magic {magic} are not supported; expected magic {MAGIC}")
    if length < HEAD_BYTES - 12 or not 0 <= count <= last + 1:  # compaction leaves empty batches
        raise ProtocolError("a record batch's header is inconsistent")
    return RecordBatch(base, length, count, last, newest, producer, epoch, sequence, term, flags)


def check(data: bytes | bytearray) -> RecordBatch:
    """Return the header of the one batch that data holds, its checksum verified. Raises ProtocolError."""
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
    """Return the batch with another highest timestamp. It needs a new checksum then: see with_flags()."""
    return b"".join((batch[:_MAX_TIME_AT], max_ms.to_bytes(8, signed=True), batch[_MAX_TIME_AT + 8 :]))


def with_flags(batch: bytes, flags: int) -> bytes:
    """Return the batch with other attributes, and the checksum that it has then."""
    checked = flags.to_bytes(2, "big", signed=True) + batch[CHECKED_FROM + 2 :]
    return b"".join((batch[: CHECKED_FROM - 4], crc32c(checked).to_bytes(4, "big"), checked))


def split(data: memoryview) -> list[Appendable]:
    """Return the checked batches that lie one behind the other in data, not copied. Raises struct.error."""
    batches, at = [], 0
    while at < len(data):
        length, last_delta, newest, producer = _APPENDING.unpack_from(data, at)
        batches.append((data[at : (at := at + length + 12)], last_delta, newest, producer))
    return batches
