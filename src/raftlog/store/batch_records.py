"""Decompresses and parses the records inside a batch, and builds a batch from a subset of them.

Most batches are stored without their records being inspected, so this module treats them as untrusted input.
Source: kafka.apache.org/documentation, "Record Batch" and "Record".
"""

from __future__ import annotations

import gzip
import struct
import zlib
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import cramjam
import zstandard
from crc32c import crc32c

from raftlog.errors import ProtocolError
from raftlog.store.record_batch import APPEND_TIME, CODEC, CONTROL, HEAD_BYTES, ZSTD, parse

UNPACKED_MAX: Final = 64 << 20
"""The limit on the decompressed size of a batch. A few compressed bytes can expand to gigabytes."""
_RECORDS_MAX: Final = 1_000_000
_LENGTH_AT, _CRC_AT, _CHECKED_AT, _FLAGS_AT, _FIRST_TIME_AT, _MAX_TIME_AT, _COUNT_AT = (
    8,
    17,
    21,
    22,
    27,
    35,
    57,
)
_NONE, _GZIP, _SNAPPY, _LZ4 = range(ZSTD)
_XERIAL, _XERIAL_HEAD_BYTES = b"\x82SNAPPY\0", 16
"""Java clients send snappy as a series of blocks after this header. librdkafka sends a single raw block."""


class BatchRecord(NamedTuple):
    """One record of a batch.

    Attributes:
        is_tombstone: Whether its value is null.
        data: The encoded record. It can be copied into a batch with the same base offset and first timestamp.
    """

    offset: int
    timestamp: int
    key: bytes | None
    is_tombstone: bool
    data: bytes


def is_packed(batch: bytes) -> bool:
    """Whether a batch's records are compressed."""
    return bool(batch[_FLAGS_AT] & CODEC)


def unpacked(batch: bytes) -> bytes:
    """Return a batch's decompressed records, up to UNPACKED_MAX bytes. Raises ProtocolError."""
    data, codec = batch[HEAD_BYTES:], batch[_FLAGS_AT] & CODEC
    try:
        if codec == _GZIP:
            return zlib.decompressobj(31).decompress(data, UNPACKED_MAX)
        if codec == _SNAPPY:
            return _from_snappy(data)
        if codec == _LZ4:
            return bytes(cramjam.lz4.decompress(data, max_output_size=UNPACKED_MAX))
        if codec == ZSTD:
            with zstandard.ZstdDecompressor().stream_reader(data) as reader:
                return reader.read(UNPACKED_MAX)
    except (zlib.error, zstandard.ZstdError, cramjam.DecompressionError) as error:
        raise ProtocolError(f"a batch cannot be decompressed: {error}") from error
    if codec != _NONE:
        raise ProtocolError(f"unknown codec {codec}")
    return data


def _from_snappy(data: bytes) -> bytes:
    if not data.startswith(_XERIAL):
        return bytes(cramjam.snappy.decompress_raw(data, max_output_size=UNPACKED_MAX))
    out, at = bytearray(), _XERIAL_HEAD_BYTES
    while at < len(data):
        end = at + 4 + int.from_bytes(data[at : at + 4], "big")
        out += bytes(
            cramjam.snappy.decompress_raw(data[at + 4 : end], max_output_size=UNPACKED_MAX - len(out))
        )
        at = end
    return bytes(out)


def records_of(batch: bytes, data: bytes) -> Iterator[BatchRecord]:
    """Yield a batch's records. Raises ProtocolError at the first invalid one.

    Args:
        data: The result of ``unpacked(batch)``.
    """
    head, flags = parse(batch), batch[_FLAGS_AT]
    if flags & CONTROL or head.records > _RECORDS_MAX:
        raise ProtocolError("a batch contains control records or too many records")
    (first_ms,) = struct.unpack_from(">q", batch, _FIRST_TIME_AT)
    start, previous = 0, -1
    for _ in range(head.records):
        length, at = _varint(data, start)
        end = at + length
        later_ms, at = _varint(data, at + 1)
        delta, at = _varint(data, at)
        key_length, at = _varint(data, at)
        key = data[at : at + key_length] if key_length >= 0 else None
        value_length, at = _varint(data, at + max(0, key_length))
        timestamp = head.max_timestamp if flags & APPEND_TIME else first_ms + later_ms
        if not (at <= end <= len(data) and previous < delta <= head.last_delta and abs(timestamp) < 1 << 63):
            raise ProtocolError("a record does not fit its batch")
        yield BatchRecord(head.base_offset + delta, timestamp, key, value_length < 0, data[start:end])
        start, previous = end, delta


def headers_of(record: BatchRecord) -> Iterator[bytes]:
    """Yield the keys of a record's headers. Raises ProtocolError if its fields do not match its length exactly."""
    data = record.data
    at = _varint(data, 0)[1] + 1
    for _ in ("timestamp", "offset"):
        at = _varint(data, at)[1]
    for _ in ("key", "value"):
        length, at = _varint(data, at)
        at += max(0, length)
    count, at = _varint(data, at)
    for _ in range(count):
        key_length, key_at = _varint(data, at)
        if key_length < 0:
            raise ProtocolError("a record has a header without a key")
        length, at = _varint(data, key_at + key_length)
        at += max(0, length)
        yield data[key_at : key_at + key_length]
    if count < 0 or at != len(data):
        raise ProtocolError("a record's fields do not match its length")


def with_only(batch: bytes, kept: Sequence[BatchRecord]) -> bytes:
    """Return a copy of the batch that has only the records in ``kept``, but the same range of offsets.

    ``kept`` may be empty.
    """
    head, data = bytearray(batch[:HEAD_BYTES]), b"".join(record.data for record in kept)
    codec = head[_FLAGS_AT] & CODEC if kept else _NONE
    if codec == ZSTD:
        data = zstandard.ZstdCompressor().compress(data)
    elif codec != _NONE:  # Clients disagree on the framing of snappy and lz4, but all of them read gzip.
        codec, data = _GZIP, gzip.compress(data, compresslevel=1, mtime=0)
    head[_FLAGS_AT] = head[_FLAGS_AT] & ~CODEC | codec
    struct.pack_into(">i", head, _LENGTH_AT, HEAD_BYTES - 12 + len(data))
    if kept:  # An empty batch keeps its timestamp, because retention would otherwise delete it at once.
        struct.pack_into(">q", head, _MAX_TIME_AT, max(record.timestamp for record in kept))
    struct.pack_into(">i", head, _COUNT_AT, len(kept))
    struct.pack_into(">I", head, _CRC_AT, crc32c(data, crc32c(head[_CHECKED_AT:])))
    return bytes(head) + data


def _varint(data: bytes, at: int) -> tuple[int, int]:
    """Return the zigzag-encoded varint at ``at``, and the position after it."""
    value = 0
    for count, byte in enumerate(data[at : at + 10]):
        value |= (byte & 0x7F) << 7 * count
        if byte < 0x80:
            return (value >> 1) ^ -(value & 1), at + count + 1
    raise ProtocolError("a record is truncated")
