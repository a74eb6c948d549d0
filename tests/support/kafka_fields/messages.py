"""Cases for Produce."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from kafka.record.legacy_records import LegacyRecordBatchBuilder
from waiting import until

from kafka_fields.batches import (
    GZIP,
    LZ4,
    SNAPPY,
    ZSTD,
    altered,
    batch,
    batches_in,
    delete_before,
    filled,
    known_to_follower,
    produce,
    with_open_transaction,
)
from kafka_fields.case import FieldCase, KafkaSession, error_name
from kafka_fields.fetches import fetch

RECORDS = "topic_data.partition_data.records"
PLACE = "topic_data.name topic_data.partition_data.index"
SERVED = range(3, 100)
TWO = batch(1000, 2000)
COMPACTED = {"cleanup.policy": "compact"}


def error(kafka: KafkaSession, topic: str, records: bytes | None = TWO, **fields: Any) -> str:
    return error_name(produce(kafka, topic, records, **fields).error_code)


def old_message() -> bytes:
    builder = LegacyRecordBatchBuilder(1, 0, 1 << 20)
    builder.append(0, 1000, None, b"old")
    return bytes(builder.build())


def refusals(
    claim: str,
    expected: str,
    batches: Callable[[], list[bytes | None]],
    versions: range = SERVED,
    configs: dict[str, str] | None = None,
) -> FieldCase:
    """Return a case in which each batch gets one error, and nothing is stored."""

    def observe(kafka: KafkaSession) -> object:
        topic = kafka.new_topic(configs=configs)
        return {error(kafka, topic, one) for one in batches()}, fetch(kafka, topic).high_watermark

    return FieldCase("Produce", RECORDS, claim, observe, ({expected}, 0), versions)


def offsets_in_turn(kafka: KafkaSession) -> object:
    topic = kafka.new_topic(2)
    answers = [produce(kafka, topic, TWO, partition) for partition in (0, 1, 0)]
    return [(one.index, one.base_offset, one.log_append_time_ms) for one in answers]


def several_partitions(kafka: KafkaSession) -> object:
    names = kafka.new_topic(2), kafka.new_topic()
    data = [
        {"name": names[topic], "partition_data": [{"index": index, "records": TWO} for index in indexes]}
        for topic, indexes in ((0, [0, 1]), (1, [0]), (0, [0, 2]))
    ]
    response = kafka.send("Produce", acks=-1, timeout_ms=30_000, topic_data=data)
    return [
        (names.index(topic.name), [(one.index, one.base_offset) for one in topic.partition_responses])
        for topic in response.responses
    ]


def unknown_places(kafka: KafkaSession) -> object:
    topic = kafka.new_topic()
    places = ((kafka.new_name(), 0), ("", 0), ("no/name", 0), (topic, 1), (topic, -1))
    return {error(kafka, name, partition=partition) for name, partition in places}


def on_a_follower(kafka: KafkaSession) -> object:
    topic, node = known_to_follower(kafka, kafka.new_topic()), kafka.follower
    return [
        error(kafka, topic, b"", partition=1, acks=2, node=node),
        error(kafka, topic, b"", acks=2, node=node),
        error(kafka, topic, acks=2, node=node),
        error(kafka, topic, TWO[:-1] + b"?", node=node),
    ]


def each_acks(kafka: KafkaSession) -> object:
    topic = kafka.new_topic()
    unanswered = produce(kafka, topic, TWO, acks=0)
    return unanswered, [produce(kafka, topic, TWO, acks=acks).base_offset for acks in (1, -1)]


def failure_without_acks(kafka: KafkaSession) -> object:
    produce(kafka, kafka.new_name(), TWO, acks=0)

    def is_closed() -> bool:
        kafka.client.poll(timeout_ms=10)
        return not kafka.client.connected(kafka.leader)

    return until(is_closed, "the connection to be closed")


def log_starts(kafka: KafkaSession) -> object:
    topic = delete_before(kafka, filled(kafka, TWO), 1)
    repaired = altered(TWO, max_timestamp=-1)
    return [produce(kafka, topic, one).log_start_offset for one in (TWO, repaired, b"")]


def codecs(kafka: KafkaSession) -> object:
    topics = kafka.new_topic(), kafka.new_topic(configs=COMPACTED)
    return {error(kafka, topic, batch(1, 2, codec=codec)) for topic in topics for codec in range(ZSTD + 1)}


def repaired_times(kafka: KafkaSession) -> object:
    times = 1000, 5000, 3000
    topic = filled(kafka)
    for wrong in (
        altered(batch(*times), max_timestamp=-1),
        altered(batch(*times, codec=GZIP), max_timestamp=0),
        altered(batch(*times), attributes=8, max_timestamp=9000),
        altered(batch(5000), max_timestamp=9000),
    ):
        produce(kafka, topic, wrong)
    stored = batches_in(fetch(kafka, topic).records)
    return [(one.max_timestamp, one.timestamp_type, one.validate_crc()) for one in stored]


def keyless_records(kafka: KafkaSession) -> object:
    records = batch(1, 2, 3, keys=(None, b"", None))
    answer = produce(kafka, kafka.new_topic(configs=COMPACTED), records)
    return [one.batch_index for one in answer.record_errors], answer.error_message


def sequences(kafka: KafkaSession) -> object:
    topic = kafka.new_topic()
    answers = [
        produce(kafka, topic, altered(TWO, producer_id=7, producer_epoch=epoch, base_sequence=sequence))
        for epoch, sequence in ((1, 0), (1, 2), (1, 0), (1, 5), (0, 4), (2, 0), (1, 2))
    ]
    return [error_name(one.error_code) if one.error_code else one.base_offset for one in answers]


def transactional_ids(kafka: KafkaSession) -> object:
    topic, name, producer = with_open_transaction(kafka)
    inside, outside = (altered(TWO, attributes=flags, base_sequence=1, **producer) for flags in (0x10, 0))
    return [
        error(kafka, topic, inside, transactional_id=None),
        error(kafka, topic, inside, transactional_id=kafka.new_name()),
        error(kafka, topic, outside),
        error(kafka, topic, inside, transactional_id=name),
        error(kafka, topic, TWO, transactional_id=kafka.new_name()),
    ]


CASES = [
    FieldCase(
        "Produce",
        f"acks timeout_ms {PLACE} {RECORDS}",
        "versions without record batches are refused",
        lambda kafka: error(kafka, kafka.new_topic(), old_message()),
        "UNSUPPORTED_VERSION",
        range(3),
    ),
    FieldCase(
        "Produce",
        f"{PLACE} {RECORDS}",
        "each partition counts its own offsets",
        offsets_in_turn,
        [(0, 0, -1), (1, 0, -1), (0, 2, -1)],
        SERVED,
    ),
    FieldCase(
        "Produce",
        PLACE,
        "a topic is answered once, and each of its batches on its own",
        several_partitions,
        [(0, [(0, 0), (1, 0), (0, 2), (2, -1)]), (1, [(0, 0)])],
        SERVED,
    ),
    FieldCase(
        "Produce",
        "topic_data.name",
        "no topics get an empty response",
        lambda kafka: kafka.send("Produce", acks=1, timeout_ms=1000, topic_data=[]).responses,
        [],
        SERVED,
    ),
    FieldCase(
        "Produce",
        PLACE,
        "missing partitions are unknown",
        unknown_places,
        {"UNKNOWN_TOPIC_OR_PARTITION"},
        SERVED,
    ),
    FieldCase(
        "Produce",
        f"acks {PLACE} {RECORDS}",
        "a follower checks the partition, the format and acks first",
        on_a_follower,
        ["UNKNOWN_TOPIC_OR_PARTITION", "INVALID_RECORD", "INVALID_REQUIRED_ACKS", "NOT_LEADER_OR_FOLLOWER"],
        SERVED,
    ),
    FieldCase("Produce", "acks", "acks=0 is stored without a response", each_acks, (None, [2, 4]), SERVED),
    FieldCase(
        "Produce", "acks", "a failure with acks=0 closes the connection", failure_without_acks, True, SERVED
    ),
    FieldCase(
        "Produce",
        "acks",
        "other acks are refused",
        lambda kafka: {error(kafka, kafka.new_topic(), acks=acks) for acks in (-2, 2)},
        {"INVALID_REQUIRED_ACKS"},
        SERVED,
    ),
    FieldCase(
        "Produce",
        "timeout_ms",
        "the longest timeout is accepted",  # test_message_requests.py lets one expire
        lambda kafka: error(kafka, kafka.new_topic(), timeout_ms=(1 << 31) - 1),
        "NONE",
        SERVED,
    ),
    FieldCase("Produce", RECORDS, "the response has the log's start", log_starts, [1, 1, -1], range(5, 100)),
    FieldCase("Produce", RECORDS, "every codec is accepted", codecs, {"NONE"}, range(7, 100)),
    refusals(
        "zstd needs version 7", "UNSUPPORTED_COMPRESSION_TYPE", lambda: [batch(codec=ZSTD)], range(3, 7)
    ),
    refusals(
        "an unknown codec is refused", "UNSUPPORTED_COMPRESSION_TYPE", lambda: [altered(TWO, attributes=5)]
    ),
    refusals(
        "anything but one batch of magic 2 is invalid",
        "INVALID_RECORD",
        lambda: [None, b"", TWO[:-1], TWO + TWO, old_message()],
    ),
    refusals(
        "a header that no producer may write is invalid",
        "INVALID_RECORD",
        lambda: [
            altered(TWO, base_offset=1),
            altered(TWO, last_offset_delta=0),
            altered(TWO, last_offset_delta=2),
            altered(TWO, b"", last_offset_delta=-1, count=0),
            altered(TWO, producer_id=7, producer_epoch=0),
            altered(TWO, attributes=0x20),
        ],
    ),
    refusals(
        "a damaged batch is corrupt",
        "CORRUPT_MESSAGE",
        lambda: [TWO[:-1] + b"?", altered(TWO, magic=3), altered(TWO, length=-1)],
    ),
    refusals(
        "a batch beyond the limit is too large",
        "MESSAGE_TOO_LARGE",
        lambda: [batch(size=8 << 20)],
        range(8, 9),
    ),
    refusals(
        "the broker's time cannot be asked for",
        "INVALID_TIMESTAMP",
        lambda: [altered(TWO, attributes=8, max_timestamp=-1)],
    ),
    refusals(
        "a compacted topic takes only readable records with keys",
        "INVALID_RECORD",
        lambda: [
            *(batch(1, 2, keys=(b"k", None), codec=codec) for codec in (0, GZIP, SNAPPY, LZ4)),
            *(altered(TWO, b"no records", attributes=codec) for codec in (0, GZIP, SNAPPY, LZ4)),
            altered(TWO, last_offset_delta=0, count=1),
            altered(TWO, last_offset_delta=2, count=3),
            altered(TWO, TWO[61:-2] + b"\x04v"),
        ],
        configs=COMPACTED,
    ),
    FieldCase(
        "Produce",
        RECORDS,
        "the records without a key are named",
        keyless_records,
        ([0, 2], "a record in a compacted topic needs a key"),
        range(8, 100),
    ),
    FieldCase(
        "Produce",
        RECORDS,
        "wrong times in a header are corrected",
        repaired_times,
        [(5000, 0, True)] * 4,
        SERVED,
    ),
    FieldCase(
        "Produce",
        RECORDS,
        "sequence numbers and epochs are checked",
        sequences,
        [0, 2, 0, "OUT_OF_ORDER_SEQUENCE_NUMBER", "INVALID_PRODUCER_EPOCH", 4, "INVALID_PRODUCER_EPOCH"],
        SERVED,
    ),
    FieldCase(
        "Produce",
        f"transactional_id {RECORDS}",
        "a transactional batch and its transactional ID need each other",
        transactional_ids,
        [
            "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
            "INVALID_PRODUCER_ID_MAPPING",
            "INVALID_TXN_STATE",
            "NONE",
            "INVALID_RECORD",
        ],
    ),
]
