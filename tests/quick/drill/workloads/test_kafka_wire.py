"""The workload's Kafka protocol code agrees with an independent implementation."""

from __future__ import annotations

import struct
from unittest.mock import AsyncMock

import pytest
from aiokafka.record import default_records
from aiokafka.record import memory_records as records

from outlast._internal.drill.workloads.base import Invocation
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_client import addresses_of
from outlast._internal.results.history.op import Outcome
from outlast._internal.systems.kafka import group_wire, wire
from outlast._internal.systems.kafka.group_client import KafkaMember


def test_crc32c_matches_the_standard_check_value() -> None:
    assert wire.crc32c(b"123456789") == 0xE3069283  # the check value of RFC 3720, B.4's polynomial


@pytest.mark.parametrize("value", [b"", b"1", b"12345".ljust(64), b"x" * 5000])
def test_another_client_reads_the_batch_that_was_written(value: bytes) -> None:
    batch = records.MemoryRecords(wire.record_batch(value, 1_700_000_000_000)).next_batch()
    assert batch.validate_crc()
    (record,) = list(batch)
    assert (record.offset, record.key, record.value, record.timestamp) == (0, None, value, 1_700_000_000_000)


def test_another_clients_batches_are_read_and_a_truncated_one_is_skipped() -> None:
    builder = default_records.DefaultRecordBatchBuilder(
        magic=2,
        compression_type=0,
        is_transactional=False,
        producer_id=-1,
        producer_epoch=-1,
        base_sequence=-1,
        batch_size=1 << 16,
    )
    for number in range(300):
        key = b"k" if number % 2 else None
        builder.append(number, timestamp=number, key=key, value=str(number).encode(), headers=[])
    data = bytes(builder.build())
    batch = struct.pack(">q", 7_000) + data[8:]
    found = list(wire.records(batch + batch[:100]))
    assert found == [(7_000 + number, str(number).encode()) for number in range(300)]
    assert wire.batches_end(batch + batch[:100], 0) == 7_300


def test_a_compressed_batch_is_refused_not_misread() -> None:
    batch = bytearray(wire.record_batch(b"1", 0))
    batch[22] |= 1
    with pytest.raises(ValueError, match="compressed"):
        list(wire.records(bytes(batch)))


def test_a_truncated_response_raises() -> None:
    with pytest.raises(ValueError, match="is truncated"):
        wire.read_metadata(b"\0\0\0\1\0\0")


@pytest.mark.parametrize("text", ["", "host", "host:", ":1", "host:0", "host:70000", "a:1,,b:2", "a:b"])
def test_an_invalid_address_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="HOST:PORT"):
        addresses_of(text)


def test_addresses_are_read_in_order_with_ipv6_in_brackets() -> None:
    assert addresses_of("a:1, [::1]:2") == [("a", 1), ("::1", 2)]


def test_an_error_on_one_partition_does_not_shift_the_rest_of_an_offset_fetch_response() -> None:
    partitions = [(0, -1, 3), (1, 42, 0)]
    response = struct.pack(">iih1si", 0, 1, 1, b"t", len(partitions))
    for partition, offset, error in partitions:
        response += struct.pack(">iqihh", partition, offset, -1, 0, error)
    response += struct.pack(">h", 0)
    assert group_wire.read_offsets(response) == (3, {0: -1, 1: 42})


@pytest.mark.parametrize(
    ("error", "outcome"),
    [(16, Outcome.INFO), (22, Outcome.FAIL)],
    ids=["not-coordinator", "illegal-generation"],
)
async def test_only_a_commit_refused_before_the_append_has_failed(error: int, outcome: Outcome) -> None:
    heartbeat = struct.pack(">ih", 0, 0)
    commit = struct.pack(">ii", 0, 1) + wire.text("t") + struct.pack(">iih", 1, 0, error)
    member = KafkaMember(WorkerConfig("w", "", "127.0.0.1:1", 1, target="t"))
    member._ask = AsyncMock(side_effect=[heartbeat, commit])
    member._read = AsyncMock(return_value=([7], 1))
    member.seek(0, 0)
    reply = await member.call(Invocation(1, ()))
    assert (reply.outcome, reply.error) == (outcome, wire.error_name(error))
