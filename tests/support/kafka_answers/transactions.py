"""Sequences of a transactional producer's requests, in and out of order."""

from __future__ import annotations

from collections import Counter
from datetime import timedelta
from typing import Any

from kafka_fields.batches import altered

from kafka_answers.comparison import TIMEOUT, BrokerPair
from kafka_answers.endpoint import TRANSACTIONAL, ProducerBatch
from kafka_answers.groups import ScriptedGroup, fetch_offsets, offsets_to_commit
from kafka_answers.messages import fetch, list_offsets, place, produce, valid_batch
from kafka_answers.topics import new_topic


class ScriptedProducer:
    def __init__(self, pair: BrokerPair, group: ScriptedGroup) -> None:
        self._pair, self._group = pair, group
        self._sequences = Counter[tuple[str, int]]()
        self._own: dict[str, Any] = {"transactional_id": pair.name}
        self._init(self._own | {"transaction_timeout": TIMEOUT})

    def _init(self, values: dict[str, Any]) -> None:
        response = self._pair.ask("init_producer_id", **values)
        if response["error_code"] == "NONE":
            self._own = self._own | {name: response[name] for name in ("producer_id", "producer_epoch")}
            self._sequences.clear()

    def _identity(self) -> dict[str, Any]:
        epoch = self._own["producer_epoch"]
        return self._own | self._pair.pick(
            {},
            {"producer_epoch": max(0, epoch - 1)},
            {"producer_epoch": epoch + 5},
            {"producer_id": 1 << 50},
            {"transactional_id": f"{self._pair.name}-other"},
        )

    def restart(self) -> None:
        pair = self._pair
        values = pair.any_of({}, self._identity()) | {
            "transactional_id": pair.name,
            "transaction_timeout": TIMEOUT,
        }
        mistakes = (
            {"transactional_id": ""},
            {"transaction_timeout": timedelta(0)},
            {"transaction_timeout": timedelta(hours=1)},
            {"producer_id": -1, "producer_epoch": 0},
        )
        self._init(values | pair.pick({}, *mistakes))

    def send(self) -> None:
        pair = self._pair
        topic, number = where = place(pair)
        added = self._add(topic, pair.pick([number], [0, 1], [0, 2], [])) if pair.pick(True, False) else []
        self._produce(where, self._identity())
        # Only Kafka writes a marker to a partition without records, which would shift all later offsets.
        for partition in added:
            self._produce((topic, partition), self._own)

    def _add(self, topic: str, partitions: list[int]) -> list[int]:
        """Return the partitions that were added."""
        values = self._identity() | {"topics": [{"name": topic, "partitions": partitions}]}
        response = self._pair.ask(
            "add_partitions_to_txn", **{f"v3_and_below_{name}": values[name] for name in values}
        )
        results = response["results_by_topic_v3_and_below"][0]["results_by_partition"]
        return [result["partition_index"] for result in results if result["partition_error_code"] == "NONE"]

    def _produce(self, where: tuple[str, int], sender: dict[str, Any]) -> None:
        data = valid_batch(self._pair, 2)
        data = altered(data, attributes=data[22] | TRANSACTIONAL)
        sent = ProducerBatch(data, sender["producer_id"], sender["producer_epoch"], self._sequences[where])
        if produce(self._pair, where, sent, transactional_id=sender["transactional_id"]) == "NONE":
            self._sequences[where] += 2

    def commit_offsets(self) -> None:
        pair = self._pair
        if pair.pick(True, False):
            pair.ask("add_offsets_to_txn", **self._identity(), group_id=pair.name)
        consumer = self._group.sender() | {"group_id": pair.name}
        pair.ask("txn_offset_commit", **self._identity(), **consumer, topics=offsets_to_commit(pair))

    def end(self) -> None:
        commits = self._pair.any_of(True, False) if self._sequences else self._pair.pick(True, False)
        self._pair.ask("end_txn", **self._identity(), committed=commits)

    def read(self) -> None:
        fetch(self._pair, 10)
        list_offsets(self._pair, -1)
        fetch_offsets(self._pair)


def transactions(pair: BrokerPair) -> None:
    new_topic(pair)
    group = ScriptedGroup(pair)
    if pair.any_of(True, False):
        group.add_member()
    producer = ScriptedProducer(pair, group)
    steps = [producer.send, producer.commit_offsets, producer.end, producer.restart, producer.read]
    for step in pair.random.choices(steps, [5, 3, 3, 1, 4], k=40):
        step()
