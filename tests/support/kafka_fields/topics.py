"""Cases for CreateTopics, CreatePartitions, DeleteTopics and DeleteRecords."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from kafka.record.default_records import DefaultRecordBatchBuilder
from waiting import until

from kafka_fields.case import FieldCase, KafkaSession, error_name

Observe = Callable[[KafkaSession], object]
TIMEOUT_MS = 30_000
OK, UNKNOWN, INVALID = "NONE", "UNKNOWN_TOPIC_OR_PARTITION", "INVALID_REQUEST"
BAD_NAME, BAD_COUNT = "INVALID_TOPIC_EXCEPTION", "INVALID_PARTITIONS"
BAD_FACTOR, BAD_ASSIGNMENT = "INVALID_REPLICATION_FACTOR", "INVALID_REPLICA_ASSIGNMENT"


def codes(results: Any) -> list[str]:
    """Return the errors of the results, and check that each has a message if its version has a field for one."""
    for result in results:
        if result.error_code and hasattr(result, "error_message") and "Delet" not in type(result).__name__:
            assert " " in result.error_message, result
    return [error_name(result.error_code) for result in results]


def described(kafka: KafkaSession, name: str, **fields: Any) -> Any:
    fields = {"allow_auto_topic_creation": False} | fields
    (topic,) = kafka.send("Metadata", topics=[{"name": name}], **fields).topics
    return topic


def count_of(kafka: KafkaSession, name: str) -> int:
    return len(described(kafka, name).partitions)


# --- CreateTopics -----------------------------------------------------------------------------------------


def new(name: str, **fields: Any) -> dict[str, Any]:
    return {"name": name, "num_partitions": -1, "replication_factor": -1} | fields


def create(kafka: KafkaSession, *topics: dict[str, Any], **fields: Any) -> list[str]:
    return codes(
        kafka.send("CreateTopics", topics=list(topics), **{"timeout_ms": TIMEOUT_MS} | fields).topics
    )


def creating(**fields: Any) -> Observe:
    """Return the error and the partitions of a topic. validate_only must give the same error and create nothing."""

    def observe(kafka: KafkaSession) -> tuple[str, int]:
        topic = new(kafka.new_name()) | fields
        validated = create(kafka, topic, validate_only=True)
        assert count_of(kafka, topic["name"]) == 0
        assert create(kafka, topic) == validated
        return validated[0], count_of(kafka, topic["name"])

    return observe


def assigned(*brokers: list[int], numbers: tuple[int, ...] = (), **fields: Any) -> Observe:
    pairs = zip(numbers or range(len(brokers)), brokers, strict=True)
    return creating(assignments=[{"partition_index": n, "broker_ids": ids} for n, ids in pairs], **fields)


def create_twice_in_one_request(kafka: KafkaSession) -> object:
    twice, once = kafka.new_name(), kafka.new_name()
    return create(kafka, new(twice), new(once), new(twice)), count_of(kafka, twice)


def create_existing(kafka: KafkaSession) -> object:
    topic = new(kafka.new_topic(), num_partitions=0, configs=[{"name": "colour", "value": "red"}])
    return create(kafka, topic) + create(kafka, topic, validate_only=True)


def create_colliding(kafka: KafkaSession) -> object:
    dotted, underscored = (new(name) for stem in [kafka.new_name()] for name in (f"{stem}.a", f"{stem}_a"))
    return [create(kafka, dotted, underscored, validate_only=dry) for dry in (True, False)]


def create_on_follower(kafka: KafkaSession) -> object:
    topic = new(kafka.new_name(), num_partitions=2)
    return [create(kafka, topic, node=kafka.follower) for _ in range(2)], count_of(kafka, topic["name"])


def create_without_timeout(kafka: KafkaSession) -> object:
    return [create(kafka, new(kafka.new_name()), timeout_ms=timeout_ms) for timeout_ms in (0, -1)]


def last_error_in_1_ms(kafka: KafkaSession, api: str, results: str, **fields: Any) -> str:
    """Send a request to a follower with a timeout of 1 ms, and return its last error.

    A follower polls for the result of a request that it has forwarded, which takes longer than that.
    """
    return codes(getattr(kafka.send(api, node=kafka.follower, timeout_ms=1, **fields), results))[-1]


def create_in_1_ms(kafka: KafkaSession) -> object:
    return last_error_in_1_ms(
        kafka, "CreateTopics", "topics", topics=[new(kafka.new_name()) for _ in range(2)]
    )


NAME, COUNT, FACTOR = "topics.name", "topics.num_partitions", "topics.replication_factor"
ASSIGNMENTS = "topics.assignments.partition_index topics.assignments.broker_ids"
CONFIGS = "topics.configs.name topics.configs.value"
CREATIONS: list[tuple[str, str, Observe, object]] = [
    (COUNT, "two partitions", creating(num_partitions=2), (OK, 2)),
    (f"{COUNT} {FACTOR}", "-1 is the default", creating(), (OK, 1)),
    (COUNT, "no partitions", creating(num_partitions=0), (BAD_COUNT, 0)),
    (COUNT, "-2 partitions", creating(num_partitions=-2), (BAD_COUNT, 0)),
    (COUNT, "too many partitions", creating(num_partitions=257), (BAD_COUNT, 0)),
    (FACTOR, "fewer replicas than nodes", creating(replication_factor=1), (OK, 1)),
    (FACTOR, "more replicas than nodes", creating(replication_factor=5), (BAD_FACTOR, 0)),
    (FACTOR, "-2 replicas", creating(replication_factor=-2), (BAD_FACTOR, 0)),
    (FACTOR, "no replicas comes first", creating(replication_factor=0, num_partitions=0), (BAD_FACTOR, 0)),
    (ASSIGNMENTS, "four partitions are assigned", assigned([1, 2], [2, 3], [3, 1], [1, 3]), (OK, 4)),
    (ASSIGNMENTS, "assigned in any order", assigned([1], [2], numbers=(1, 0)), (OK, 2)),
    (ASSIGNMENTS, "an assignment and a count", assigned([1], num_partitions=1), (INVALID, 0)),
    (ASSIGNMENTS, "an assignment and a factor", assigned([1], replication_factor=1), (INVALID, 0)),
    (ASSIGNMENTS, "a gap in an assignment", assigned([1], [1], numbers=(0, 2)), (BAD_ASSIGNMENT, 0)),
    (ASSIGNMENTS, "a partition assigned twice", assigned([1], [1], numbers=(0, 0)), (BAD_ASSIGNMENT, 0)),
    (ASSIGNMENTS, "an unknown broker", assigned([1, 9]), (BAD_ASSIGNMENT, 0)),
    (ASSIGNMENTS, "a broker twice", assigned([1, 1]), (BAD_ASSIGNMENT, 0)),
    (ASSIGNMENTS, "no brokers", assigned([]), (BAD_ASSIGNMENT, 0)),
    (ASSIGNMENTS, "uneven replicas", assigned([1], [1, 2]), (BAD_ASSIGNMENT, 0)),
    (NAME, "an empty name", creating(name=""), (BAD_NAME, 0)),
    (NAME, "a space in a name", creating(name="a b", num_partitions=0), (BAD_NAME, 0)),
    (NAME, "a long name", creating(name="n" * 250), (BAD_NAME, 0)),
    (NAME, "the metadata topic", creating(name="__cluster_metadata"), (INVALID, 0)),
    (NAME, "the offsets topic", creating(name="__consumer_offsets"), (INVALID, 0)),
    (NAME, "a name twice", create_twice_in_one_request, ([INVALID, OK], 0)),
    (NAME, "an existing name comes first", create_existing, ["TOPIC_ALREADY_EXISTS"] * 2),
    (NAME, "colliding names", create_colliding, [[OK, BAD_NAME]] * 2),
    (NAME, "no topics", create, []),
    (NAME, "on a follower", create_on_follower, ([[OK], ["TOPIC_ALREADY_EXISTS"]], 2)),
    (CONFIGS, "a setting", creating(configs=[{"name": "retention.ms", "value": "5"}]), (OK, 1)),
    (
        CONFIGS,
        "a null value",
        creating(configs=[{"name": "retention.ms", "value": None}]),
        ("INVALID_CONFIG", 0),
    ),
    (
        CONFIGS,
        "a bad setting comes before a bad count",
        creating(configs=[{"name": "x" * 32_000, "value": "1"}], num_partitions=0),
        ("INVALID_CONFIG", 0),
    ),
    ("validate_only", "validating creates nothing", creating(num_partitions=3), (OK, 3)),
    ("timeout_ms", "no timeout", create_without_timeout, [[OK], [OK]]),
    ("timeout_ms", "a timeout that passes", create_in_1_ms, "REQUEST_TIMED_OUT"),
]

# --- CreatePartitions -------------------------------------------------------------------------------------


def grow(kafka: KafkaSession, *topics: dict[str, Any], **fields: Any) -> list[str]:
    asked = [{"assignments": None} | topic for topic in topics]
    return codes(kafka.send("CreatePartitions", topics=asked, timeout_ms=TIMEOUT_MS, **fields).results)


def growing(count: int, brokers: list[list[int]] | None = None, *, on_follower: bool = False) -> Observe:
    """Return the error and the partitions of a topic that had two. validate_only must agree and change nothing."""

    def observe(kafka: KafkaSession) -> tuple[str, int]:
        name, node = kafka.new_topic(2), kafka.follower if on_follower else None
        assignments = None if brokers is None else [{"broker_ids": ids} for ids in brokers]
        topic = {"name": name, "count": count, "assignments": assignments}
        validated = grow(kafka, topic, validate_only=True, node=node)
        assert count_of(kafka, name) == 2
        assert grow(kafka, topic, node=node) == validated
        return validated[0], count_of(kafka, name)

    return observe


def grow_missing(kafka: KafkaSession) -> object:
    return [grow(kafka, {"name": kafka.new_name(), "count": 300}, validate_only=dry) for dry in (True, False)]


def grow_twice_in_one_request(kafka: KafkaSession) -> object:
    name = kafka.new_topic()
    return grow(kafka, {"name": name, "count": 2}, {"name": name, "count": 3}), count_of(kafka, name)


def grow_in_1_ms(kafka: KafkaSession) -> object:
    topics = [{"name": kafka.new_topic(), "count": 2, "assignments": None} for _ in range(2)]
    return last_error_in_1_ms(kafka, "CreatePartitions", "results", topics=topics)


BROKERS = "topics.assignments.broker_ids"
GROWTH: list[tuple[str, str, Observe, object]] = [
    ("topics.count validate_only", "more partitions", growing(4), (OK, 4)),
    ("topics.count validate_only", "as many partitions", growing(2), (BAD_COUNT, 2)),
    ("topics.count validate_only", "fewer partitions", growing(1), (BAD_COUNT, 2)),
    ("topics.count", "a negative count", growing(-1), (BAD_COUNT, 2)),
    ("topics.count", "too many partitions", growing(257), (BAD_COUNT, 2)),
    ("topics.count", "on a follower", growing(3, on_follower=True), (OK, 3)),
    (BROKERS, "an assignment", growing(4, [[1, 2, 3], [3, 2, 1]]), (OK, 4)),
    (BROKERS, "too few assignments", growing(4, [[1, 2, 3]]), (BAD_ASSIGNMENT, 2)),
    (BROKERS, "an empty assignment", growing(3, []), (BAD_ASSIGNMENT, 2)),
    (BROKERS, "an unknown broker", growing(3, [[1, 2, 9]]), (BAD_ASSIGNMENT, 2)),
    (BROKERS, "a broker twice", growing(3, [[1, 2, 2]]), (BAD_ASSIGNMENT, 2)),
    (f"{NAME} validate_only", "a missing topic", grow_missing, [[UNKNOWN], [UNKNOWN]]),
    (NAME, "a name twice", grow_twice_in_one_request, ([INVALID], 1)),
    ("timeout_ms", "a timeout that passes", grow_in_1_ms, "REQUEST_TIMED_OUT"),
]

# --- DeleteTopics -----------------------------------------------------------------------------------------


def delete(kafka: KafkaSession, *names: str, **fields: Any) -> list[str]:
    return codes(
        kafka.send("DeleteTopics", topic_names=list(names), timeout_ms=TIMEOUT_MS, **fields).responses
    )


def delete_again(kafka: KafkaSession, *, on_follower: bool = False) -> object:
    name, node = kafka.new_topic(), kafka.follower if on_follower else None
    return delete(kafka, name, node=node) + delete(kafka, name, node=node), count_of(kafka, name)


def delete_twice_in_one_request(kafka: KafkaSession) -> object:
    name = kafka.new_topic()
    return delete(kafka, name, name), count_of(kafka, name)


def delete_in_1_ms(kafka: KafkaSession) -> object:
    names = [kafka.new_topic() for _ in range(2)]
    return last_error_in_1_ms(kafka, "DeleteTopics", "responses", topic_names=names)


DELETIONS: list[tuple[str, str, Observe, object]] = [
    ("topic_names", "a topic is deleted once", delete_again, ([OK, UNKNOWN], 0)),
    ("topic_names", "on a follower", partial(delete_again, on_follower=True), ([OK, UNKNOWN], 0)),
    ("topic_names", "a name twice", delete_twice_in_one_request, ([INVALID], 1)),
    ("topic_names", "invalid names", lambda kafka: delete(kafka, "", "a b"), [UNKNOWN, UNKNOWN]),
    ("topic_names", "no topics", delete, []),
    ("timeout_ms", "a timeout that passes", delete_in_1_ms, "REQUEST_TIMED_OUT"),
]

# --- DeleteRecords ----------------------------------------------------------------------------------------


def trim(kafka: KafkaSession, name: str, *offsets: tuple[int, int], **fields: Any) -> list[tuple[str, int]]:
    topics = [{"name": name, "partitions": [{"partition_index": n, "offset": at} for n, at in offsets]}]
    (topic,) = kafka.send("DeleteRecords", topics=topics, **{"timeout_ms": TIMEOUT_MS} | fields).topics
    return [(error_name(result.error_code), result.low_watermark) for result in topic.partitions]


def trimming(*offsets: tuple[int, int], policy: str = "delete", on_follower: bool = False) -> Observe:
    """Return the error and the first offset for each partition, in a topic whose partition 0 has five records."""

    def observe(kafka: KafkaSession) -> object:
        name = kafka.new_topic(configs={"cleanup.policy": policy})
        builder = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, 1 << 20)
        for offset in range(5):
            builder.append(offset, 1, b"%d" % offset, b"x", [])
        data = [{"name": name, "partition_data": [{"index": 0, "records": bytes(builder.build())}]}]
        kafka.send("Produce", acks=-1, timeout_ms=TIMEOUT_MS, topic_data=data)
        until(
            lambda: described(kafka, name, node=kafka.follower).partitions, "the follower to have the topic"
        )
        return trim(kafka, name, *offsets, node=kafka.follower if on_follower else None)

    return observe


def trim_in_1_ms(kafka: KafkaSession) -> object:
    return trim(kafka, kafka.new_topic(100), *((number, 0) for number in range(100)), timeout_ms=1)[-1]


OFFSET, PARTITION = "topics.partitions.offset", "topics.partitions.partition_index"
TRIMS: list[tuple[str, str, Observe, object]] = [
    (OFFSET, "before an offset", trimming((0, 3)), [(OK, 3)]),
    (OFFSET, "-1 is the end", trimming((0, -1)), [(OK, 5)]),
    (OFFSET, "beyond the end", trimming((0, 6)), [("OFFSET_OUT_OF_RANGE", -1)]),
    (OFFSET, "a negative offset", trimming((0, -2)), [("OFFSET_OUT_OF_RANGE", -1)]),
    (PARTITION, "the last of two offsets counts", trimming((0, 4), (0, 2)), [(OK, 2)]),
    (PARTITION, "missing partitions", trimming((1, 0), (-1, 0)), [(UNKNOWN, -1)] * 2),
    (
        PARTITION,
        "on a follower",
        trimming((0, 1), (1, 0), on_follower=True),
        [("NOT_LEADER_OR_FOLLOWER", -1), (UNKNOWN, -1)],
    ),
    (NAME, "a missing topic", lambda kafka: trim(kafka, kafka.new_name(), (0, 0)), [(UNKNOWN, -1)]),
    (NAME, "a compacted topic", trimming((0, 3), policy="compact"), [("POLICY_VIOLATION", -1)]),
    (NAME, "a topic with both policies", trimming((0, 3), policy="compact,delete"), [(OK, 3)]),
    ("timeout_ms", "a timeout that passes", trim_in_1_ms, ("REQUEST_TIMED_OUT", -1)),
]

TABLES = {
    "CreateTopics": CREATIONS,
    "CreatePartitions": GROWTH,
    "DeleteTopics": DELETIONS,
    "DeleteRecords": TRIMS,
}
CASES = [FieldCase(api, *row) for api, rows in TABLES.items() for row in rows]
