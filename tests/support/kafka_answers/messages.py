"""Sequences of requests that write and read messages, with and without idempotence."""

from __future__ import annotations

import time
from datetime import timedelta
from typing import Any

from kafka_fields.batches import altered, batch

from kafka_answers.comparison import TIMEOUT, BrokerPair
from kafka_answers.endpoint import CONTROL, ProducerBatch
from kafka_answers.topics import new_topic

_RECENT_MS = time.time_ns() // 1_000_000 - 3_600_000
"""A time that neither Kafka's retention nor its limit on future timestamps affects."""


def valid_batch(pair: BrokerPair, count: int) -> bytes:
    times = [_RECENT_MS + pair.random.randrange(100) for _ in range(count)]
    return batch(*times, codec=pair.any_of(0, 0, 1, 2, 3, 4), size=pair.any_of(1, 100))


def _any_batch(pair: BrokerPair) -> bytes:
    plain = batch(_RECENT_MS, _RECENT_MS + 1)
    return pair.pick(
        valid_batch(pair, pair.any_of(1, 2, 5)),
        b"",
        plain[:30],
        plain[:-1],
        plain[:-1] + b"!",
        plain + plain,
        altered(plain, magic=1),
        altered(plain, magic=3),
        altered(plain, base_offset=5),
        altered(plain, count=0),
        altered(plain, count=3),
        altered(plain, last_offset_delta=7),
        altered(plain, attributes=CONTROL),
        altered(plain, attributes=7),
    )


def place(pair: BrokerPair) -> tuple[str, int]:
    """Return a topic and a partition, which usually exist."""
    return pair.pick(
        (pair.name, pair.any_of(0, 0, 1)), (pair.name, 2), (pair.name, -1), (f"{pair.name}-no", 0)
    )


def produce(
    pair: BrokerPair, where: tuple[str, int], records: Any, lowest_version: int = 7, **values: Any
) -> str:
    """Send one batch, and return Kafka's error."""
    data = [{"name": where[0], "partition_data": [{"index": where[1], "records": records}]}]
    response = pair.ask(
        "produce", lowest_version, **{"acks": -1, "timeout": TIMEOUT, "topic_data": data} | values
    )
    return response.get("error_code") or response["responses"][0]["partition_responses"][0]["error_code"]


def _produce_any(pair: BrokerPair) -> None:
    produce(pair, place(pair), _any_batch(pair), 3, acks=pair.pick(-1, 1, 1, 2, -2))


def fetch(pair: BrokerPair, lowest_version: int = 0) -> None:
    topic, number = place(pair)
    partitions = [
        {
            "partition": partition,
            "fetch_offset": pair.pick(pair.any_of(0, 0, 1, 3, 6), -1, 1000),
            "current_leader_epoch": pair.pick(-1, 0, 1),
            "partition_max_bytes": pair.pick(1 << 20, 0, 1, 300),
        }
        for partition in pair.pick([number], [0, 1])
    ]
    pair.ask(
        "fetch",
        lowest_version,
        topics=[{"topic": topic, "partitions": partitions}],
        max_wait=timedelta(milliseconds=pair.pick(0, 10)),
        min_bytes=pair.any_of(0, 1),
        max_bytes=pair.pick(1 << 20, 0, 300),
        isolation_level=pair.any_of(0, 1),
        **pair.pick({"session_epoch": -1}, {"session_epoch": 0}, {"session_id": 7, "session_epoch": 1}),
    )


def list_offsets(pair: BrokerPair, *timestamps: int) -> None:
    topic, number = place(pair)
    asked = {
        "partition_index": number,
        "timestamp": pair.any_of(-1, -2, *timestamps),
        "current_leader_epoch": pair.pick(-1, 0, 1),
    }
    topics = [{"name": topic, "partitions": [asked] * pair.pick(1, 1, 2)}]
    pair.ask("list_offsets", replica_id=-1, isolation_level=pair.any_of(0, 1), topics=topics)


def _search(pair: BrokerPair) -> None:
    list_offsets(pair, pair.pick(0, -9), _RECENT_MS + pair.random.randrange(110), _RECENT_MS + 90)


def _search_maximum(pair: BrokerPair) -> None:
    list_offsets(pair, -3, -3, -3)


def _epoch_end(pair: BrokerPair) -> None:
    topic, number = place(pair)
    asked = {
        "partition": number,
        "current_leader_epoch": pair.pick(-1, 0, 1),
        "leader_epoch": pair.pick(0, -1, 1),
    }
    pair.ask("offset_for_leader_epoch", replica_id=-1, topics=[{"topic": topic, "partitions": [asked]}])


def _delete_records(pair: BrokerPair) -> None:
    topic, number = place(pair)
    asked = {"partition_index": number, "offset": pair.pick(pair.any_of(0, 1, 3), -1, -2, 1000)}
    pair.ask("delete_records", topics=[{"name": topic, "partitions": [asked]}], timeout=TIMEOUT)


def messages(pair: BrokerPair) -> None:
    new_topic(pair)
    steps = [_produce_any, fetch, _search, _epoch_end]
    # Only Kafka's maximum timestamp can be that of a deleted record, so it is not asked for after a deletion.
    for last_step in (_search_maximum, _delete_records):
        for step in pair.random.choices([*steps, last_step], [8, 6, 4, 1, 2], k=40):
            step(pair)
    compacted = new_topic(pair, "-compacted", cleanup_policy="compact")
    for key in (b"k", None):
        produce(pair, (compacted, 0), batch(_RECENT_MS, _RECENT_MS, keys=[b"k", key]), 3)
    partitions = [{"partition_index": 0, "offset": 1}]
    pair.ask("delete_records", topics=[{"name": compacted, "partitions": partitions}], timeout=TIMEOUT)


def idempotence(pair: BrokerPair) -> None:
    """A producer sends new batches, resends old ones, skips sequence numbers and changes its epoch."""
    where = new_topic(pair), 0
    producer = pair.ask("init_producer_id", transactional_id=None, transaction_timeout=TIMEOUT)["producer_id"]
    epoch, sequence, stored = 0, 0, []
    for _ in range(40):
        count = pair.any_of(1, 3)
        usual = ProducerBatch(valid_batch(pair, count), producer, epoch, sequence)
        sent = pair.pick(
            usual,
            usual._replace(base_sequence=sequence + 1),
            usual._replace(base_sequence=-1),
            usual._replace(producer_epoch=max(0, epoch - 1)),
            usual._replace(producer_epoch=epoch + 1),
            usual._replace(producer_epoch=epoch + 1, base_sequence=0),
        )
        if produce(pair, where, sent) == "NONE":
            epoch, sequence = sent.producer_epoch, sent.base_sequence + count
            stored.append(sent)
        if stored and pair.any_of(True, False):
            produce(pair, where, pair.any_of(*stored[-7:]))
    fetch(pair, 10)
