"""Topics are created and changed through the clients' ordinary APIs, on any node and across leader changes."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient, ConfigResource
from confluent_kafka.cimpl import NewPartitions, NewTopic
from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import KafkaConnectionError
from kafka_requests import ask, connect, errors, found, receive, request
from message_log import settings
from waiting import for_s, until

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path, profile="default").start() as local:
        local.leader()
        yield local


def error_of(futures: dict[Any, Future[Any]]) -> int:
    (future,) = futures.values()
    error = future.exception(scaled(30))
    return int(error.args[0].code()) if error else 0


def test_assignments_replicas_and_validation_are_honoured(cluster: LocalCluster) -> None:
    admin = AdminClient(settings(cluster))
    assert not error_of(admin.create_topics([NewTopic("t", 4, replica_assignment=[[1, 2, 3]] * 4)]))
    assert len(admin.list_topics("t", scaled(30)).topics["t"].partitions) == 4
    assert error_of(admin.create_topics([NewTopic("u", 1, 5)])) == KafkaError.INVALID_REPLICATION_FACTOR
    for name, count, expected in (
        ("missing", 2, KafkaError.UNKNOWN_TOPIC_OR_PART),
        ("t", 2, KafkaError.INVALID_PARTITIONS),
        ("t", 5, 0),
    ):
        assert error_of(admin.create_partitions([NewPartitions(name, count)], validate_only=True)) == expected
    (described,) = admin.describe_configs([ConfigResource("broker", "2")]).values()
    assert described.result(scaled(30))["num.partitions"].value == "1"


def test_a_client_that_knows_the_old_leader_still_changes_topics(cluster: LocalCluster) -> None:
    admin = AdminClient(settings(cluster))
    assert not error_of(admin.create_topics([NewTopic("t", 1)]))
    old, new = cluster.leader(), cluster.followers()[0]
    assert old.ask("POST", f"/transfer/{new.id}")[0] in (200, 202)
    until(lambda: old.status()["leader"] == new.id, "the transfer")
    assert not error_of(admin.create_topics([NewTopic("u", 1)]))
    assert not error_of(admin.create_partitions([NewPartitions("u", 2)]))
    assert not error_of(admin.delete_topics(["t"]))
    with connect(new.kafka) as connection:
        listed = ask(connection, "metadata", topics=None)
    assert (found(listed, "name"), found(listed, "partition_index")) == (["u"], [0, 1])


def test_only_one_of_several_nodes_creates_a_topic(cluster: LocalCluster) -> None:
    with connect(cluster.followers()[0].kafka) as one, connect(cluster.followers()[1].kafka) as other:
        for number in range(10):
            sent = request("create_topics", name=f"t{number}", configs=())
            one.sendall(sent)
            other.sendall(sent)
            outcomes = sorted(sorted(errors(receive(connection, sent))) for connection in (one, other))
            assert outcomes == [[], ["TOPIC_ALREADY_EXISTS"]]


def consumer_of(cluster: LocalCluster, group: str) -> KafkaConsumer:
    return KafkaConsumer(bootstrap_servers=cluster.bootstrap, group_id=group, auto_offset_reset="earliest")


def first_value(consumer: KafkaConsumer) -> bytes:
    def poll() -> Any:
        with suppress(
            KafkaConnectionError
        ):  # its metadata request went to the dead node, which no broker can help
            return consumer.poll(scaled(30_000))

    (records,) = until(poll, "the message", 60).values()
    return bytes(records[0].value)


@pytest.mark.parametrize("changes", [1, pytest.param(10, marks=pytest.mark.slow)])
def test_kafka_python_uses_a_topic_that_is_created_during_an_election(
    cluster: LocalCluster, changes: int
) -> None:
    """A client whose FindCoordinator dies with the leader asks for metadata, and raises any error in the answer."""
    for number in range(changes):
        topic, leader = f"t{number}", cluster.leader()
        with ExitStack() as stack:
            producer = stack.enter_context(closing(KafkaProducer(bootstrap_servers=cluster.bootstrap)))
            consumers = [
                stack.enter_context(closing(consumer_of(cluster, f"{topic}-{group}"))) for group in range(8)
            ]
            pool = stack.enter_context(ThreadPoolExecutor(9))
            for node in cluster.nodes.values():
                node.send_signal(signal.SIGSTOP)
            for consumer in consumers:
                consumer.subscribe([topic])
            received = pool.map(first_value, consumers)
            sent = pool.submit(producer.send, topic, b"x")
            until(for_s(0.3), "the clients to send their requests")
            leader.kill()
            for node in cluster.nodes.values():
                node.send_signal(signal.SIGCONT)
            assert sent.result().get(scaled(60)).offset == 0
            assert list(received) == [b"x"] * len(consumers)
        leader.start()
        cluster.wait_equal()
