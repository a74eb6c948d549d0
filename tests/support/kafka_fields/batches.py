"""Record batches, valid and not, and the requests that write and read them."""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Any

from aiokafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record import MemoryRecords
from kafka.record.util import calc_crc32c

from kafka_fields.case import KafkaSession, error_name

GZIP, SNAPPY, LZ4, ZSTD = 1, 2, 3, 4
_HEADER_FIELDS = {
    "base_offset": (0, ">q"),
    "length": (8, ">i"),
    "magic": (16, ">b"),
    "attributes": (21, ">h"),
    "last_offset_delta": (23, ">i"),
    "max_timestamp": (35, ">q"),
    "producer_id": (43, ">q"),
    "producer_epoch": (51, ">h"),
    "base_sequence": (53, ">i"),
    "count": (57, ">i"),
}


def batch(*times: int, codec: int = 0, keys: Sequence[bytes | None] = (), size: int = 100) -> bytes:
    """Return a batch with a record for each timestamp, by default one."""
    builder = DefaultRecordBatchBuilder(2, codec, False, -1, -1, -1, 1 << 30)
    for offset, at_ms in enumerate(times or [1000]):
        builder.append(offset, at_ms, keys[offset] if keys else b"k", bytes(size), [("h", b"v")])
    return bytes(builder.build())


def altered(data: bytes, records: bytes | None = None, **header: int) -> bytes:
    """Return a batch with other records or header fields, and the right checksum."""
    changed = bytearray(data if records is None else data[:61] + records)
    for name, value in {"length": len(changed) - 12, **header}.items():
        at, form = _HEADER_FIELDS[name]
        struct.pack_into(form, changed, at, value)
    struct.pack_into(">I", changed, 17, calc_crc32c(bytes(changed[21:])))
    return bytes(changed)


def batches_in(data: bytes) -> list[Any]:
    return list(iter(MemoryRecords(bytes(data)).next_batch, None))


def produce(kafka: KafkaSession, topic: str, records: bytes | None, partition: int = 0, **fields: Any) -> Any:
    """Return the answer to one batch."""
    data = [{"name": topic, "partition_data": [{"index": partition, "records": records}]}]
    response = kafka.send("Produce", **{"acks": -1, "timeout_ms": 30_000, "topic_data": data, **fields})
    return response and response.responses[0].partition_responses[0]


def filled(kafka: KafkaSession, *batches: bytes, partitions: int = 1) -> str:
    """Return a new topic with these batches in each partition."""
    topic = kafka.new_topic(partitions)
    for partition in range(partitions):
        for one in batches:
            assert error_name(produce(kafka, topic, one, partition, version=8).error_code) == "NONE"
    return topic


def delete_before(kafka: KafkaSession, topic: str, offset: int) -> str:
    topics = [{"name": topic, "partitions": [{"partition_index": 0, "offset": offset}]}]
    (result,) = kafka.send("DeleteRecords", topics=topics, timeout_ms=30_000).topics
    assert result.partitions[0].low_watermark == offset
    return topic


def with_open_transaction(kafka: KafkaSession) -> tuple[str, str, dict[str, int]]:
    """Return a topic with a record at the time 1000 and an undecided one at 2000; its transactional ID and producer."""
    topic, name = filled(kafka, batch(1000)), kafka.new_name()
    made = kafka.send(
        "InitProducerId",
        transactional_id=name,
        transaction_timeout_ms=60_000,
        producer_id=-1,
        producer_epoch=-1,
    )
    producer = {"producer_id": made.producer_id, "producer_epoch": made.producer_epoch}
    kafka.send(
        "AddPartitionsToTxn",
        v3_and_below_transactional_id=name,
        v3_and_below_producer_id=made.producer_id,
        v3_and_below_producer_epoch=made.producer_epoch,
        v3_and_below_topics=[{"name": topic, "partitions": [0]}],
    )
    undecided = altered(batch(2000), attributes=0x10, base_sequence=0, **producer)
    assert produce(kafka, topic, undecided, transactional_id=name).base_offset == 1
    return topic, name, producer


def leader_epoch(kafka: KafkaSession, topic: str) -> int:
    return int(kafka.send("Metadata", topics=[{"name": topic}]).topics[0].partitions[0].leader_epoch)


def known_to_follower(kafka: KafkaSession, topic: str) -> str:
    """Return the topic once the follower has applied all that the leader has."""
    topics = [{"name": topic, "partitions": [{"partition_index": 0, "timestamp": -1}]}]
    (result,) = kafka.send("ListOffsets", node=kafka.follower, replica_id=-2, topics=topics).topics
    assert error_name(result.partitions[0].error_code) == "NONE"
    return topic
