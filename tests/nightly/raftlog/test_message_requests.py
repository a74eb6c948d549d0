"""Producing, fetching and looking up offsets through clients' ordinary APIs, and across leader changes."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import closing

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec
from kafka_fields.batches import batch, filled, leader_epoch, produce
from kafka_fields.case import KafkaSession, error_name
from kafka_fields.offsets import EARLIEST, LATEST, MAX_TIMESTAMP, epoch_end, listed
from kafka_requests import connect, request
from message_log import settings, transfer

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("messages"), profile="default").start() as local:
        yield local


@pytest.fixture
def kafka(shared: LocalCluster) -> Iterator[KafkaSession]:
    shared.wait_equal()
    session = KafkaSession(shared, "Produce", 8)
    with closing(session.client):
        yield session


@pytest.mark.parametrize("codec", ["none", "lz4"])
def test_the_max_timestamp_is_that_of_the_newest_record(kafka: KafkaSession, codec: str) -> None:
    topic, producer = kafka.new_topic(), Producer(settings(kafka.cluster) | {"compression.type": codec})
    for at_ms in (1000, 5000, 3000):
        producer.produce(topic, bytes(100), timestamp=at_ms)
    assert producer.flush(scaled(30)) == 0
    admin = AdminClient(settings(kafka.cluster))
    (asked,) = admin.list_offsets({TopicPartition(topic, 0): OffsetSpec.max_timestamp()}).values()
    found = asked.result(scaled(30))
    assert (found.offset, found.timestamp, found.leader_epoch) == (1, 5000, leader_epoch(kafka, topic))


def test_a_compacted_topic_refuses_a_record_without_a_key(kafka: KafkaSession) -> None:
    topic, producer = (
        kafka.new_topic(configs={"cleanup.policy": "compact"}),
        Producer(settings(kafka.cluster)),
    )
    results: list[int | None] = []
    for key in (None, b"key"):
        producer.produce(
            topic, b"value", key, on_delivery=lambda error, _: results.append(error and error.code())
        )
        assert producer.flush(scaled(30)) == 0
    assert results == [KafkaError.INVALID_RECORD, None]


def test_a_fetch_waits_until_min_bytes_are_available(kafka: KafkaSession) -> None:
    topic = filled(kafka, batch())
    patient = {"fetch.min.bytes": 5000, "fetch.wait.max.ms": 200_000, "socket.timeout.ms": 300_000}
    with closing(Consumer(settings(kafka.cluster) | patient | {"group.id": topic})) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        assert consumer.poll(1) is None
        produce(kafka, topic, batch())
        assert consumer.poll(0.2) is None
        produce(kafka, topic, batch(size=5000))
        assert [record.offset() for record in consumer.consume(3, scaled(30))] == [0, 1, 2]


def test_a_batch_that_no_majority_stores_times_out(kafka: KafkaSession) -> None:
    topic, followers = kafka.new_topic(), kafka.cluster.followers()
    try:
        for node in followers:
            node.send_signal(signal.SIGSTOP)
        answer = produce(kafka, topic, batch(), acks=1, timeout_ms=1)
    finally:
        for node in followers:
            node.send_signal(signal.SIGCONT)
    assert (error_name(answer.error_code), answer.base_offset) == ("REQUEST_TIMED_OUT", -1)


def test_offsets_keep_the_epochs_of_their_leaders(kafka: KafkaSession) -> None:
    topic, cluster, epochs = kafka.new_topic(), kafka.cluster, []
    for at_ms in (1000, None, 2000):
        if at_ms is not None:
            assert not produce(kafka, topic, batch(at_ms)).error_code
        epochs.append(leader_epoch(kafka, topic))
        transfer(cluster, cluster.followers()[0])
        kafka.leader = cluster.leader().id
    (first, idle, second), now = epochs, leader_epoch(kafka, topic)
    found = [listed(kafka, topic, at_ms).leader_epoch for at_ms in (EARLIEST, 1000, MAX_TIMESTAMP, LATEST)]
    assert found == [first, first, second, now]
    ends = [epoch_end(kafka, topic, {"leader_epoch": epoch}) for epoch in (first, idle, second, now)]
    assert ends == [(first, 1), (first, 1), (second, 2), (now, 2)]


def test_a_null_list_closes_the_connection_with_a_reason(shared: LocalCluster) -> None:
    node = shared.leader()
    with connect(node.kafka) as connection:
        connection.sendall(request("list_offsets", topics=None))
        assert connection.recv(1) == b""
    assert "list topics must not be null" in node.log()
