"""Cases for ListOffsets and OffsetForLeaderEpoch."""

from __future__ import annotations

from typing import Any

from kafka_fields.batches import (
    ZSTD,
    batch,
    delete_before,
    filled,
    known_to_follower,
    leader_epoch,
    with_open_transaction,
)
from kafka_fields.case import FieldCase, KafkaSession, error_name

LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3
TIME = "topics.partitions.timestamp"
EPOCH = "topics.partitions.current_leader_epoch"
PLACE = "topics.name topics.partitions.partition_index"
NONE = (-1, -1)
UNKNOWN = "UNKNOWN_TOPIC_OR_PARTITION"
NOT_LEADER = "NOT_LEADER_OR_FOLLOWER"
OTHER_EPOCHS = ["FENCED_LEADER_EPOCH", "UNKNOWN_LEADER_EPOCH"]


def listed(
    kafka: KafkaSession, topic: str, at_ms: int, asked: dict[str, int] | None = None, **fields: Any
) -> Any:
    topics = [{"name": topic, "partitions": [{"partition_index": 0, "timestamp": at_ms, **(asked or {})}]}]
    return kafka.send("ListOffsets", **{"replica_id": -1, "topics": topics, **fields}).topics[0].partitions[0]


def seen(answer: Any) -> str | tuple[int, int]:
    return error_name(answer.error_code) if answer.error_code else (answer.offset, answer.timestamp)


def by_time(kafka: KafkaSession) -> object:
    topic = delete_before(kafka, filled(kafka, batch(7000, 1000, 5000), batch(3000, 6000)), 1)
    return [seen(listed(kafka, topic, at_ms)) for at_ms in (LATEST, EARLIEST, 0, 2000, 6000, 6001)]


def when_empty(kafka: KafkaSession) -> object:
    topic = kafka.new_topic()
    return [seen(listed(kafka, topic, at_ms)) for at_ms in (LATEST, EARLIEST, MAX_TIMESTAMP, 0)]


def highest_in_each_codec(kafka: KafkaSession) -> object:
    topics = [filled(kafka, batch(1000, 5000, 3000, codec=codec)) for codec in range(ZSTD + 1)]
    return {seen(listed(kafka, topic, MAX_TIMESTAMP)) for topic in topics}


def highest_after_deletions(kafka: KafkaSession) -> object:
    topic = filled(kafka, batch(9000, 9000, 5000), batch(1000, 4000), batch(4000))
    return [
        seen(listed(kafka, delete_before(kafka, topic, start), MAX_TIMESTAMP)) for start in (0, 1, 2, 3, 6)
    ]


def other_negative_times(kafka: KafkaSession) -> object:
    topic = filled(kafka, batch())
    return {seen(listed(kafka, topic, at_ms)) for at_ms in (-4, -5, -1000)}


def duplicates(kafka: KafkaSession) -> object:
    topic = kafka.new_topic(2)
    topics = [
        {
            "name": topic,
            "partitions": [{"partition_index": number, "timestamp": LATEST} for number in numbers],
        }
        for numbers in ([0, 1], [0, 2, -1])
    ]
    (answer,) = kafka.send("ListOffsets", replica_id=-1, topics=topics).topics
    return [(one.partition_index, seen(one)) for one in answer.partitions]


def on_a_follower(kafka: KafkaSession) -> object:
    topic = known_to_follower(kafka, filled(kafka, batch()))
    return [
        seen(listed(kafka, name, LATEST, node=kafka.follower, replica_id=replica))
        for name, replica in ((topic, -1), (topic, 1), (topic, -2), (kafka.new_name(), -1))
    ]


def isolation(kafka: KafkaSession) -> object:
    topic, *_ = with_open_transaction(kafka)
    return [
        [
            seen(listed(kafka, topic, at_ms, isolation_level=level, replica_id=replica))
            for at_ms in (LATEST, MAX_TIMESTAMP, 2000)
        ]
        for level, replica in ((0, -1), (1, -1), (1, -2), (2, -1))
    ]


def current_epochs(kafka: KafkaSession) -> object:
    topic = kafka.new_topic()
    now = leader_epoch(kafka, topic)
    return [
        seen(listed(kafka, topic, LATEST, {"current_leader_epoch": one})) for one in (now, now - 1, now + 1)
    ]


def answered_epochs(kafka: KafkaSession) -> object:
    topic = filled(kafka, batch(1000))
    names = {leader_epoch(kafka, topic): "current", -1: "none"}
    return [
        names[listed(kafka, topic, at_ms).leader_epoch]
        for at_ms in (LATEST, EARLIEST, MAX_TIMESTAMP, 0, 2000)
    ]


def epoch_end(kafka: KafkaSession, topic: str, asked: dict[str, int], **fields: Any) -> str | tuple[int, int]:
    """Return an error, or the epoch and its end."""
    topics = [{"topic": topic, "partitions": [{"partition": 0, "leader_epoch": 0, **asked}]}]
    (answer,) = kafka.send("OffsetForLeaderEpoch", topics=topics, **fields).topics[0].partitions
    return error_name(answer.error_code) if answer.error_code else (answer.leader_epoch, answer.end_offset)


def epoch_ends(kafka: KafkaSession) -> object:
    topic = delete_before(kafka, filled(kafka, batch(1, 2, 3)), 1)
    now = leader_epoch(kafka, topic)
    ends = {now: (now, 3), now - 1: (now - 1, 1), now + 1: NONE, -1: NONE}
    return [epoch for epoch, end in ends.items() if epoch_end(kafka, topic, {"leader_epoch": epoch}) != end]


def epoch_end_for_other_epochs(kafka: KafkaSession) -> object:
    topic = known_to_follower(kafka, kafka.new_topic())
    now = leader_epoch(kafka, topic)
    return [
        [epoch_end(kafka, topic, {"current_leader_epoch": one}, node=node) for one in (now, now - 1, now + 1)]
        for node in (kafka.leader, kafka.follower)
    ]


def epoch_end_of_missing(kafka: KafkaSession) -> object:
    topic = known_to_follower(kafka, kafka.new_topic())
    return {
        epoch_end(kafka, name, {"partition": number}, node=node)
        for name, number in ((topic, 1), (topic, -1), (kafka.new_name(), 0))
        for node in (kafka.leader, kafka.follower)
    }


def epoch_end_for_replicas(kafka: KafkaSession) -> object:
    topic = kafka.new_topic()
    return {epoch_end(kafka, topic, {}, replica_id=replica) for replica in (-2, -1, kafka.follower)}


ALL_VISIBLE = [(2, -1), (1, 2000), (1, 2000)]
CASES = [
    FieldCase(
        "ListOffsets",
        TIME,
        "a time finds the first record that is not older",
        by_time,
        [(5, -1), (1, -1), (1, 1000), (2, 5000), (4, 6000), NONE],
    ),
    FieldCase(
        "ListOffsets", TIME, "an empty partition has only bounds", when_empty, [(0, -1), (0, -1), NONE, NONE]
    ),
    FieldCase("ListOffsets", TIME, "-3 finds the highest timestamp", highest_in_each_codec, {(1, 5000)}),
    FieldCase(
        "ListOffsets",
        TIME,
        "-3 finds the first of the newest records that are left",
        highest_after_deletions,
        [(0, 9000), (1, 9000), (2, 5000), (4, 4000), NONE],
    ),
    FieldCase(
        "ListOffsets", TIME, "other negative times are refused", other_negative_times, {"UNSUPPORTED_VERSION"}
    ),
    FieldCase(
        "ListOffsets",
        PLACE,
        "a partition that is named twice or is missing is refused",
        duplicates,
        [(0, "INVALID_REQUEST"), (1, (0, -1)), (2, UNKNOWN), (-1, UNKNOWN)],
    ),
    FieldCase(
        "ListOffsets",
        "replica_id topics.name",
        "a follower answers only the debugging ID",
        on_a_follower,
        [NOT_LEADER, NOT_LEADER, (1, -1), UNKNOWN],
    ),
    FieldCase(
        "ListOffsets",
        f"isolation_level replica_id {TIME}",
        "with any replica ID, read_committed sees nothing of an open transaction",
        isolation,
        [ALL_VISIBLE, [(1, -1), NONE, NONE], [(1, -1), NONE, NONE], ["UNKNOWN_SERVER_ERROR"] * 3],
    ),
    FieldCase(
        "ListOffsets", EPOCH, "another leader epoch is refused", current_epochs, [(0, -1), *OTHER_EPOCHS]
    ),
    FieldCase(
        "ListOffsets",
        TIME,
        "an offset comes with its leader epoch",
        answered_epochs,
        ["current"] * 4 + ["none"],
        range(4, 100),
    ),
    FieldCase(
        "OffsetForLeaderEpoch",
        "topics.partitions.leader_epoch",
        "no epoch has a wrong end",  # test_message_requests.py has several leaders
        epoch_ends,
        [],
    ),
    FieldCase(
        "OffsetForLeaderEpoch",
        EPOCH,
        "another leader epoch is refused, by a follower too",
        epoch_end_for_other_epochs,
        [[(0, 0), *OTHER_EPOCHS], [NOT_LEADER, *OTHER_EPOCHS]],
    ),
    FieldCase(
        "OffsetForLeaderEpoch",
        "topics.topic topics.partitions.partition",
        "missing partitions are unknown",
        epoch_end_of_missing,
        {UNKNOWN},
    ),
    FieldCase(
        "OffsetForLeaderEpoch",
        "replica_id",
        "replicas and consumers get one answer",
        epoch_end_for_replicas,
        {(0, 0)},
    ),
]
