"""Encodes and decodes Kafka's transaction requests. Like ``wire.py``, this module does no I/O.

Each request uses one version, which all brokers since 2.5 support (KIP-896). Each ``read_*`` function returns
an error code and a value.

Source: https://kafka.apache.org/protocol.html
"""

from __future__ import annotations

import struct
from typing import Final, NamedTuple

from outlast._internal.systems.kafka.wire import Reader, text

INIT_PRODUCER_ID: Final = (22, 1)
ADD_PARTITIONS: Final = (24, 1)
ADD_OFFSETS: Final = (25, 1)
END_TXN: Final = (26, 1)
TXN_OFFSET_COMMIT: Final = (28, 2)
STABLE_OFFSET_FETCH: Final = (9, 7)


class ProducerSession(NamedTuple):
    """A transactional id with the producer id and epoch that it was given."""

    name: str
    producer: int
    epoch: int

    def encoded(self) -> bytes:
        """Encode the session as the prefix that most of these requests start with."""
        return text(self.name) + struct.pack(">qh", self.producer, self.epoch)


def init_body(name: str, timeout_ms: int) -> bytes:
    """Encode an InitProducerId request for a transactional id, or for an idempotent producer if ``name`` is ""."""
    return (text(name) if name else struct.pack(">h", -1)) + struct.pack(">i", timeout_ms)


def read_init(data: bytes) -> tuple[int, tuple[int, int]]:
    """Decode an InitProducerId response as (error, (producer id, epoch))."""
    reader = Reader(data)
    reader.i32()
    return reader.i16(), (reader.i64(), reader.i16())


def add_partition_body(session: ProducerSession, topic: str, partition: int) -> bytes:
    """Encode an AddPartitionsToTxn request for one partition."""
    return session.encoded() + struct.pack(">i", 1) + text(topic) + struct.pack(">ii", 1, partition)


def add_group_body(session: ProducerSession, group: str) -> bytes:
    """Encode an AddOffsetsToTxn request."""
    return session.encoded() + text(group)


def offset_body(session: ProducerSession, group: str, topic: str, partition: int, offset: int) -> bytes:
    """Encode a TxnOffsetCommit request. The offset takes effect when the transaction commits."""
    head = text(session.name) + text(group) + struct.pack(">qhi", session.producer, session.epoch, 1)
    return head + text(topic) + struct.pack(">iiqih", 1, partition, offset, -1, -1)


def end_body(session: ProducerSession, *, commit: bool) -> bytes:
    """Encode an EndTxn request, which commits or aborts the transaction."""
    return session.encoded() + bytes([commit])


def read_error(data: bytes) -> tuple[int, None]:
    """Decode an AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit or EndTxn response as (error, None).

    In each of these responses, the error code is the last field.
    """
    return Reader(data[-2:]).i16(), None


def stable_offset_body(group: str, topic: str, partition: int) -> bytes:
    """Encode an OffsetFetch request that fails while an open transaction may still change the offset (KIP-447).

    This request version uses Kafka's flexible encoding, in which each length is a varint of the length plus one. The
    header also gains a list of tagged fields. The first byte of the result is that list, which is empty.
    """
    return (
        b"\0" + _compact(group) + b"\2" + _compact(topic) + b"\2" + struct.pack(">i", partition) + b"\0\1\0"
    )


def read_stable_offset(data: bytes) -> tuple[int, int]:
    """Decode the response to ``stable_offset_body`` as (error, offset). The offset is 0 if none was committed."""
    reader = Reader(data)
    reader.i8()
    reader.i32()
    error = offset = 0
    if reader.unsigned() > 1:
        reader.compact_text()
        reader.unsigned()
        reader.i32()
        offset = reader.i64()
        reader.i32()
        reader.compact_text()
        error = reader.i16()
    return Reader(data[-3:]).i16() or error, max(0, offset)


def _compact(name: str) -> bytes:
    """Encode a compact string, which may have at most 16,382 bytes."""
    data = name.encode()
    high, low = divmod(len(data) + 1, 0x80)
    return bytes([low | 0x80, high] if high else [low]) + data
