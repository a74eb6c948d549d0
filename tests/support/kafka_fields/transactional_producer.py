"""A transactional producer that sends one request at a time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from kafka_fields.case import KafkaSession, error_name


def init(kafka: KafkaSession, name: str | None, **fields: Any) -> Any:
    defaults = {"transaction_timeout_ms": 60_000, "producer_id": -1, "producer_epoch": -1}
    return kafka.send("InitProducerId", transactional_id=name, **defaults | fields)


def granted(answer: Any) -> tuple[str, bool, int]:
    """Return the error, whether a producer ID was given, and the epoch."""
    return error_name(answer.error_code), answer.producer_id >= 0, answer.producer_epoch


class TransactionalProducer:
    """A producer with a new transactional ID. Its methods return errors, and take fields to override."""

    def __init__(self, kafka: KafkaSession, timeout_ms: int = 60_000) -> None:
        self.kafka, self.name, self.group = kafka, kafka.new_name(), kafka.new_name()
        self.topic = kafka.new_topic(2)
        given = init(kafka, self.name, transaction_timeout_ms=timeout_ms)
        self.who: dict[str, Any] = {
            "transactional_id": self.name,
            "producer_id": given.producer_id,
            "producer_epoch": given.producer_epoch,
        }

    def bump(self, **fields: Any) -> tuple[str, bool, int]:
        """Return the error, whether the producer ID is unchanged, and the epoch."""
        answer = self.kafka.send("InitProducerId", transaction_timeout_ms=60_000, **self.who | fields)
        return (
            error_name(answer.error_code),
            answer.producer_id == self.who["producer_id"],
            answer.producer_epoch,
        )

    def replaced(self) -> TransactionalProducer:
        """Let another producer take the transactional ID."""
        assert granted(init(self.kafka, self.name)) == ("NONE", True, 1)
        return self

    def add_lists(
        self, topics: Sequence[tuple[str, list[int]]], node: int | None = None, **fields: Any
    ) -> list[list[tuple[int, str]]]:
        fields = self.who | fields | {"topics": [{"name": name, "partitions": part} for name, part in topics]}
        own = {f"v3_and_below_{key}": value for key, value in fields.items()}
        return [
            [
                (one.partition_index, error_name(one.partition_error_code))
                for one in topic.results_by_partition
            ]
            for topic in self.kafka.send("AddPartitionsToTxn", node=node, **own).results_by_topic_v3_and_below
        ]

    def add(self, **fields: Any) -> str:
        return self.add_lists([(self.topic, [0])], **fields)[0][0][1]

    def add_group(self, **fields: Any) -> str:
        fields = self.who | {"group_id": self.group} | fields
        return error_name(self.kafka.send("AddOffsetsToTxn", **fields).error_code)

    def offsets(self, topics: Sequence[tuple[str, list[dict[str, Any]]]], **fields: Any) -> list[str]:
        defaults = {"partition_index": 0, "committed_offset": 7, "committed_metadata": ""}
        listed: Any = [
            {"name": name, "partitions": [defaults | one for one in part]} for name, part in topics
        ]
        answer = self.kafka.send(
            "TxnOffsetCommit", **self.who | {"group_id": self.group, "topics": listed} | fields
        )
        return [error_name(one.error_code) for topic in answer.topics for one in topic.partitions]

    def offset(self, **fields: Any) -> str:
        return self.offsets([(self.topic, [{}])], **fields)[0]

    def end(self, **fields: Any) -> str:
        return error_name(self.kafka.send("EndTxn", **self.who | {"committed": True} | fields).error_code)

    def stored(self, field: str = "committed_offset") -> list[Any]:
        """Return a field of the group's offsets in both partitions."""
        topics = [{"name": self.topic, "partition_indexes": [0, 1]}]
        (topic,) = self.kafka.send("OffsetFetch", version=5, group_id=self.group, topics=topics).topics
        return [getattr(one, field) for one in topic.partitions]


def begun(kafka: KafkaSession, timeout_ms: int = 60_000) -> TransactionalProducer:
    """Return a producer whose open transaction includes its group."""
    producer = TransactionalProducer(kafka, timeout_ms)
    assert producer.add_group() == "NONE"
    return producer
