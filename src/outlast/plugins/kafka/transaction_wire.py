"""Kafka's requests of transactions, each in one version that brokers have spoken since 2.5 and still do (KIP-896).

Pure: bytes in, values out, as in ``kafka_wire.py``. Each reader returns the error and a value.
https://kafka.apache.org/protocol.html
"""

from __future__ import annotations

import struct
from typing import Final, NamedTuple

from outlast.plugins.kafka.wire import Reader, text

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
        """Return it as most requests begin."""
        return text(self.name) + struct.pack(">qh", self.producer, self.epoch)


def init_body(name: str, timeout_ms: int) -> bytes:
    """Ask to take a transactional id over; without a name, for the id of an idempotent producer."""
    return (text(name) if name else struct.pack(">h", -1)) + struct.pack(">i", timeout_ms)


def read_init(data: bytes) -> tuple[int, tuple[int, int]]:
    """Return (error, (producer id, epoch)) of the answer to init_body."""
    reader = Reader(data)
    reader.i32()
    return reader.i16(), (reader.i64(), reader.i16())


def add_partition_body(session: ProducerSession, topic: str, partition: int) -> bytes:
    """Ask that the transaction includes a partition."""
    return session.encoded() + struct.pack(">i", 1) + text(topic) + struct.pack(">ii", 1, partition)


def add_group_body(session: ProducerSession, group: str) -> bytes:
    """Ask that the transaction includes a group."""
    return session.encoded() + text(group)


def offset_body(session: ProducerSession, group: str, topic: str, partition: int, offset: int) -> bytes:
    """Ask that the group goes on at an offset once the transaction commits."""
    head = text(session.name) + text(group) + struct.pack(">qhi", session.producer, session.epoch, 1)
    return head + text(topic) + struct.pack(">iiqih", 1, partition, offset, -1, -1)


def end_body(session: ProducerSession, *, commit: bool) -> bytes:
    """Ask that the transaction is committed or aborted."""
    return session.encoded() + bytes([commit])


def read_error(data: bytes) -> tuple[int, None]:
    """Return the error of the answer to any of the last four requests, in each of which it comes last."""
    return Reader(data[-2:]).i16(), None


def stable_offset_body(group: str, topic: str, partition: int) -> bytes:
    """Ask where a group goes on, unless an open transaction may yet change that (KIP-447).

    This version has tagged fields, so the body begins with the header's, and lengths are varints of one more.
    """
    return (
        b"\0" + _compact(group) + b"\2" + _compact(topic) + b"\2" + struct.pack(">i", partition) + b"\0\1\0"
    )


def read_stable_offset(data: bytes) -> tuple[int, int]:
    """Return (error, offset) of the answer to stable_offset_body; 0 where nothing was committed."""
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
    """Encode a string of less than 16 KiB."""
    data = name.encode()
    high, low = divmod(len(data) + 1, 0x80)
    return bytes([low | 0x80, high] if high else [low]) + data
