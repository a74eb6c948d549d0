"""Kafka's console producer and consumer, topic tool and consumer-group tool work, also after the leader has died."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from benchmarks.kafka_brokers import java_command
from confluent_kafka import Consumer
from skips import needs
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster

TOPICS = "TopicCommand"
PRODUCER = "ConsoleProducer"
CONSUMER = "consumer.ConsoleConsumer"
GROUPS = "consumer.group.ConsumerGroupCommand"

pytestmark = needs("java", "mvn")


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path, profile="default").start() as local:
        local.leader()
        yield local


def run(cluster: LocalCluster, tool: str, options: str, stdin: str = "") -> list[str]:
    """Run a tool, and return the lines that it prints, with single spaces between their columns."""
    arguments = ["--bootstrap-server", cluster.bootstrap, *options.split()]
    command = java_command(f"org.apache.kafka.tools.{tool}", *arguments)
    result = subprocess.run(
        command, input=stdin, capture_output=True, text=True, timeout=scaled(90), check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return [" ".join(line.split()) for line in result.stdout.splitlines() if line.strip()]


def test_the_topic_tool_manages_a_topic(cluster: LocalCluster) -> None:
    run(cluster, TOPICS, "--create --topic orders --replication-factor 3 --config retention.ms=3600000")
    cluster.leader().kill()
    run(cluster, TOPICS, "--alter --topic orders --partitions 2")
    topic, *partitions = run(cluster, TOPICS, "--describe --topic orders")
    assert topic == "Topic: orders PartitionCount: 2 ReplicationFactor: 3 Configs: retention.ms=3600000"
    assert [f"Leader: {cluster.leader().id} " in line for line in partitions] == [True, True]
    assert run(cluster, TOPICS, "--describe --under-replicated-partitions") == partitions
    assert run(cluster, TOPICS, "--list") == ["orders"]
    run(cluster, TOPICS, "--delete --topic orders")
    assert run(cluster, TOPICS, "--list") == []


def test_the_console_consumer_resumes_at_the_offsets_of_its_group(cluster: LocalCluster) -> None:
    consume = "--topic orders --group billing --from-beginning --max-messages 2"
    run(cluster, PRODUCER, "--topic orders", "a\nb\nc\n")
    assert run(cluster, CONSUMER, consume) == ["a", "b"]
    cluster.leader().kill()
    run(cluster, PRODUCER, "--topic orders", "d\n")
    assert run(cluster, CONSUMER, consume) == ["c", "d"]


def test_the_group_tool_manages_a_group(cluster: LocalCluster) -> None:
    run(cluster, PRODUCER, "--topic orders", "a\nb\nc\n")
    settings = {"bootstrap.servers": cluster.bootstrap, "group.id": "billing", "client.id": "clerk"}
    with closing(Consumer({**settings, "auto.offset.reset": "earliest"})) as member:
        member.subscribe(["orders"])
        until(lambda: member.poll(0.1) is not None, "the first message")
        member.commit(asynchronous=False)
        _header, offsets = run(cluster, GROUPS, "--describe --group billing")
        assert offsets == f"billing orders 0 1 3 2 {member.memberid()} /127.0.0.1 clerk"
    cluster.leader().kill()
    cluster.leader()  # The tool asks every listed broker, and the dead leader is listed until the election ends.
    assert run(cluster, GROUPS, "--list") == ["billing"]
    run(cluster, GROUPS, "--reset-offsets --group billing --topic orders --to-latest --execute")
    assert run(cluster, GROUPS, "--describe --group billing")[1:] == ["billing orders 0 3 3 0 - - -"]
    run(cluster, GROUPS, "--delete --group billing")
    assert run(cluster, GROUPS, "--list") == []
