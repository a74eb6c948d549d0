"""Cases for Fetch."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Any

from kafka_fields.batches import (
    ZSTD,
    batch,
    batches_in,
    delete_before,
    filled,
    known_to_follower,
    leader_epoch,
    with_open_transaction,
)
from kafka_fields.case import FieldCase, KafkaSession, error_name

PLACE = "topics.topic topics.partitions.partition"
OFFSET = "topics.partitions.fetch_offset"
LIMIT = "topics.partitions.partition_max_bytes"
EPOCH = "topics.partitions.current_leader_epoch"
ONE = batch()
SIZE = len(ONE)
FOREVER_MS = (1 << 31) - 1
SHORT_MS = 50


def fetch_all(kafka: KafkaSession, places: Sequence[tuple[str, dict[str, int]]], **fields: Any) -> Any:
    """Return the response to a fetch that lists each partition under a topic of its own."""
    usual = {"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1 << 20}
    topics = [{"topic": topic, "partitions": [usual | asked]} for topic, asked in places]
    return kafka.send(
        "Fetch", **{"replica_id": -1, "max_wait_ms": 0, "min_bytes": 1, "topics": topics, **fields}
    )


def fetch(kafka: KafkaSession, topic: str, asked: dict[str, int] | None = None, **fields: Any) -> Any:
    """Return the response for one partition. ``asked`` sets the partition's fields in the request."""
    return fetch_all(kafka, [(topic, asked or {})], **fields).responses[0].partitions[0]


def seen(answer: Any) -> str | list[int]:
    """Return a partition's error, else the base offsets of its batches."""
    if answer.error_code:
        return error_name(answer.error_code)
    return [one.base_offset for one in batches_in(answer.records)]


def each_offset(kafka: KafkaSession) -> object:
    topic = delete_before(kafka, filled(kafka, ONE, batch(1, 2), ONE), 1)
    return [seen(fetch(kafka, topic, {"fetch_offset": offset})) for offset in (-1, 0, 1, 2, 3, 4, 5)]


def log_bounds(kafka: KafkaSession) -> object:
    topic = delete_before(kafka, filled(kafka, ONE, ONE, ONE), 1)
    answers = [fetch(kafka, topic, {"fetch_offset": offset, "log_start_offset": 2}) for offset in (1, 9)]
    return [(one.log_start_offset, one.last_stable_offset, one.high_watermark) for one in answers]


def grouped(kafka: KafkaSession) -> object:
    names = filled(kafka, ONE, ONE, partitions=2), kafka.new_name()
    places = [(names[0], {}), (names[0], {"partition": 1}), (names[1], {}), (names[0], {"fetch_offset": 1})]
    return [
        (names.index(topic.topic), [(one.partition_index, seen(one)) for one in topic.partitions])
        for topic in fetch_all(kafka, places).responses
    ]


def on_a_follower(kafka: KafkaSession) -> object:
    topic = known_to_follower(kafka, kafka.new_topic())
    return [seen(fetch(kafka, topic, {"partition": number}, node=kafka.follower)) for number in (0, 1, -1)]


def limits(kafka: KafkaSession) -> object:
    topic = filled(kafka, ONE, ONE, partitions=2)

    def counts(in_all: int, each: int, first_offset: int = 0) -> list[int]:
        first = {"partition_max_bytes": each, "fetch_offset": first_offset}
        places = [(topic, first), (topic, {"partition_max_bytes": each, "partition": 1})]
        (response,) = fetch_all(kafka, places, max_bytes=in_all).responses
        return [len(seen(one)) for one in response.partitions]

    return [
        counts(0, 9999),
        counts(9999, 0),
        counts(0, 0, 2),
        counts(2 * SIZE + 70, 9999),
        counts(9999, SIZE - 1),
    ]


def partition_limits(kafka: KafkaSession) -> object:
    topic = filled(kafka, ONE, ONE, ONE)
    sizes = -1, 2 * SIZE - 1, 2 * SIZE, 3 * SIZE
    return [seen(fetch(kafka, topic, {"partition_max_bytes": size})) for size in sizes]


def waits_out(kafka: KafkaSession, topic: str, asked: dict[str, int], min_bytes: int) -> tuple[object, bool]:
    started = time.monotonic()
    answer = fetch(kafka, topic, asked, min_bytes=min_bytes, max_wait_ms=SHORT_MS)
    return seen(answer), time.monotonic() - started >= 0.9 * SHORT_MS / 1000


def too_few_bytes(kafka: KafkaSession) -> object:
    topic = filled(kafka, ONE, ONE)
    return [
        waits_out(kafka, topic, {"fetch_offset": 2}, 1),
        waits_out(kafka, topic, {"fetch_offset": 1}, SIZE + 1),
        waits_out(kafka, topic, {"partition_max_bytes": SIZE}, 2 * SIZE),
    ]


def enough_bytes(kafka: KafkaSession) -> object:
    topic = filled(kafka, ONE, ONE, partitions=2)
    both = [(topic, {"fetch_offset": 1}), (topic, {"partition": 1})]
    return [
        len(fetch_all(kafka, both, min_bytes=3 * SIZE, max_wait_ms=FOREVER_MS).responses[0].partitions),
        seen(fetch(kafka, topic, min_bytes=9999, max_bytes=SIZE, max_wait_ms=FOREVER_MS)),
        seen(fetch(kafka, topic, {"fetch_offset": 2}, min_bytes=0, max_wait_ms=FOREVER_MS)),
        seen(fetch(kafka, topic, {"fetch_offset": 2}, max_wait_ms=-1)),
        seen(fetch(kafka, topic, {"fetch_offset": 3}, min_bytes=9999, max_wait_ms=FOREVER_MS)),
        fetch_all(kafka, [], max_wait_ms=FOREVER_MS).responses,
    ]


def isolation(kafka: KafkaSession) -> object:
    topic, name, producer = with_open_transaction(kafka)
    answers = [fetch(kafka, topic, isolation_level=level) for level in (0, 1, 2)]
    kafka.send("EndTxn", transactional_id=name, committed=False, **producer)
    listed = [fetch(kafka, topic, isolation_level=level).aborted_transactions for level in (0, 1)]
    aborted = [(one.producer_id == producer["producer_id"], one.first_offset) for one in listed[1]]
    return [(seen(one), one.last_stable_offset) for one in answers], listed[0], aborted


def epochs(kafka: KafkaSession) -> object:
    topic = filled(kafka, ONE)
    now = leader_epoch(kafka, topic)
    return [seen(fetch(kafka, topic, {"current_leader_epoch": one})) for one in (-1, now, now - 1, now + 1)]


def replicas(kafka: KafkaSession) -> object:
    topic = filled(kafka, ONE)
    return [seen(fetch(kafka, topic, replica_id=replica)) for replica in (-1, -2, 0, kafka.follower)]


def sessions(kafka: KafkaSession) -> object:
    places = [(filled(kafka, ONE), {})]
    responses = [
        fetch_all(kafka, places, session_id=session, session_epoch=epoch)
        for session, epoch in ((0, -1), (0, 0), (7, 0), (7, -1), (7, 1), (0, 1))
    ]
    return [(error_name(one.error_code), one.session_id, len(one.responses)) for one in responses]


def forgotten(kafka: KafkaSession) -> object:
    topic = filled(kafka, ONE)
    return seen(fetch(kafka, topic, forgotten_topics_data=[{"topic": topic, "partitions": [0, 1]}]))


def unknown_rack(kafka: KafkaSession) -> object:
    answer = fetch(kafka, filled(kafka, ONE), rack_id="elsewhere")
    return seen(answer), answer.preferred_read_replica


OUT = "OFFSET_OUT_OF_RANGE"
UNKNOWN = "UNKNOWN_TOPIC_OR_PARTITION"
NOT_LEADER = "NOT_LEADER_OR_FOLLOWER"
CASES = [
    FieldCase(
        "Fetch",
        OFFSET,
        "records begin with the batch that holds the offset",
        each_offset,
        [OUT, OUT, [1, 3], [1, 3], [3], [], OUT],
    ),
    FieldCase(
        "Fetch",
        f"{OFFSET} topics.partitions.log_start_offset",
        "the log's bounds are the broker's, whatever a consumer claims",
        log_bounds,
        [(1, 3, 3), (-1, -1, -1)],
    ),
    FieldCase(
        "Fetch",
        PLACE,
        "partitions are grouped by topic, and the last of two entries counts",
        grouped,
        [(0, [(0, [1]), (1, [0, 1])]), (1, [(0, UNKNOWN)])],
    ),
    FieldCase("Fetch", PLACE, "a follower serves nothing", on_a_follower, [NOT_LEADER, UNKNOWN, UNKNOWN]),
    FieldCase(
        "Fetch",
        OFFSET,
        "batches come as they were compressed, in every version",
        lambda kafka: batches_in(fetch(kafka, filled(kafka, batch(codec=ZSTD))).records)[0].compression_type,
        ZSTD,
    ),
    FieldCase(
        "Fetch",
        f"max_bytes {LIMIT}",
        "only the first batch of a response may exceed the limits",
        limits,
        [[1, 0], [1, 0], [0, 1], [2, 0], [1, 0]],
    ),
    FieldCase(
        "Fetch", LIMIT, "whole batches fill the limit", partition_limits, [[0], [0], [0, 1], [0, 1, 2]]
    ),
    FieldCase(
        "Fetch",
        f"min_bytes max_wait_ms {LIMIT}",
        "too few bytes are sent when the wait is over",
        too_few_bytes,
        [([], True), ([1], True), ([0], True)],
    ),
    FieldCase(
        "Fetch",
        "min_bytes max_wait_ms max_bytes",
        "enough bytes, errors and empty requests do not wait",
        enough_bytes,
        [2, [0], [], [], OUT, []],
    ),
    FieldCase(
        "Fetch",
        "isolation_level",
        "read_committed stops at an open transaction and lists aborted ones",
        isolation,
        ([([0, 1], 1), ([0], 1), ("UNKNOWN_SERVER_ERROR", -1)], None, [(True, 1)]),
    ),
    FieldCase(
        "Fetch",
        EPOCH,
        "another leader epoch is refused",
        epochs,
        [[0], [0], "FENCED_LEADER_EPOCH", "UNKNOWN_LEADER_EPOCH"],
    ),
    FieldCase("Fetch", "replica_id", "no broker may replicate", replicas, [[0], [0], NOT_LEADER, NOT_LEADER]),
    FieldCase(
        "Fetch",
        "session_id session_epoch",
        "no session is made, so none is found",
        sessions,
        [("NONE", 0, 1)] * 4 + [("FETCH_SESSION_ID_NOT_FOUND", 0, 0)] * 2,
    ),
    FieldCase(
        "Fetch",
        "forgotten_topics_data.topic forgotten_topics_data.partitions",
        "a full fetch has nothing to forget",
        forgotten,
        [0],
    ),
    FieldCase("Fetch", "rack_id", "the leader serves a rack without a member", unknown_rack, ([0], -1)),
]
