"""Cases for Metadata."""

from __future__ import annotations

from uuid import uuid4

from kafka_fields.case import FieldCase, KafkaSession, error_name
from kafka_fields.topics import BAD_NAME, INVALID, NAME, OK, UNKNOWN, Observe, codes, described


def listed(kafka: KafkaSession) -> object:
    name = kafka.new_topic()
    everything, nothing, twice = (
        [topic.name for topic in kafka.send("Metadata", topics=topics).topics]
        for topics in (None, [], [{"name": name}] * 2)
    )
    return name in everything, nothing, twice == [name]


def asking(name: str = "", *, auto_create: bool, on_follower: bool = False) -> Observe:
    def observe(kafka: KafkaSession) -> object:
        node = kafka.follower if on_follower else None
        topic = described(kafka, name or kafka.new_name(), allow_auto_topic_creation=auto_create, node=node)
        return error_name(topic.error_code), len(topic.partitions), topic.is_internal

    return observe


def auto_create_colliding(kafka: KafkaSession) -> object:
    stem = kafka.new_name()
    return codes([described(kafka, stem + end, allow_auto_topic_creation=True) for end in (".a", "_a")])


def replicas_on_each_node(kafka: KafkaSession) -> object:
    name = kafka.new_topic()
    kafka.cluster.wait_equal()
    partitions = [described(kafka, name, node=node).partitions[0] for node in (kafka.leader, kafka.follower)]
    return [(one.leader_id == kafka.leader, one.replica_nodes, one.isr_nodes) for one in partitions]


def topic_operations(kafka: KafkaSession) -> object:
    name = kafka.new_topic()
    topics = (described(kafka, name, include_topic_authorized_operations=asked) for asked in (True, False))
    return [topic.authorized_operations for topic in topics]


def cluster_operations(kafka: KafkaSession) -> object:
    answers = (
        kafka.send("Metadata", topics=[], include_cluster_authorized_operations=on) for on in (True, False)
    )
    return [answer.authorized_operations for answer in answers]


def topic_id(kafka: KafkaSession) -> object:
    return described(kafka, kafka.new_topic()).topic_id


def with_an_id(kafka: KafkaSession) -> object:
    topics = [{"name": kafka.new_topic()}, {"name": kafka.new_topic(), "topic_id": uuid4()}]
    return codes(kafka.send("Metadata", topics=topics).topics)


def without_a_name(kafka: KafkaSession) -> object:
    return codes(kafka.send("Metadata", topics=[{"name": None}]).topics)


TOPIC_ID = "topics.topic_id"
AUTO = "allow_auto_topic_creation"
METADATA: list[tuple[str, str, Observe, object]] = [
    (NAME, "null, empty and repeated names", listed, (True, [], True)),
    (NAME, "a new topic is in the first answer", asking(auto_create=True), (OK, 1, False)),
    (NAME, "a follower creates a topic", asking(auto_create=True, on_follower=True), (OK, 1, False)),
    (NAME, "an invalid name", asking("a b", auto_create=True), (BAD_NAME, 0, False)),
    (NAME, "an internal topic", asking("__consumer_offsets", auto_create=True), (UNKNOWN, 0, True)),
    (NAME, "colliding names", auto_create_colliding, [OK, BAD_NAME]),
    (NAME, "all replicas are in sync", replicas_on_each_node, [(True, [1, 2, 3], [1, 2, 3])] * 2),
    (TOPIC_ID, "a topic has no ID", topic_id, None),
    (TOPIC_ID, "an ID fails the whole request", with_an_id, [INVALID, INVALID]),
    (TOPIC_ID, "a null name", without_a_name, [INVALID]),
    (AUTO, "no topic is created", asking(auto_create=False), (UNKNOWN, 0, False)),
    (AUTO, "a follower creates none", asking(auto_create=False, on_follower=True), (UNKNOWN, 0, False)),
    (
        "include_topic_authorized_operations",
        "operations on a topic",
        topic_operations,
        [{3, 4, 5, 6, 7, 8, 10, 11}, None],
    ),
    (
        "include_cluster_authorized_operations",
        "operations on the cluster",
        cluster_operations,
        [{5, 7, 8, 9, 10, 11, 12}, None],
    ),
]

CASES = [FieldCase("Metadata", *row) for row in METADATA]
