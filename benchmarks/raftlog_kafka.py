"""``bench raftlog-kafka``: three raftlog nodes beside three Kafka brokers. It is also a part of ``bench raftlog``.

Both clusters get the same client, which is librdkafka with acks=all. Every topic has three replicas,
of which two must be in sync. Kafka is measured with its defaults, which acknowledge a message before it is on disk,
and with flush.messages=1, which makes every replica sync each write, as raftlog does.
"""

from __future__ import annotations

import contextlib
import os
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from confluent_kafka.admin import AdminClient, NewTopic

from benchmarks.case import Case
from benchmarks.kafka_brokers import VERSION, KafkaCluster, format_cluster, missing_tools
from benchmarks.raftlog_real_client import (
    connected_producer,
    disk_bytes_per_s,
    produce_and_wait,
    produce_batched,
    produce_paced,
)
from raftlog.testing.local_cluster import LocalCluster, wait_for

JVM_OPTIONS = (
    *("-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"),
    *("-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent"),
)
"""The heap and the collector that Kafka's start scripts select."""
KAFKA = f"Kafka {VERSION}"
PARTITIONS = 6
PACED_PER_S = 20_000
UNITS = {
    "batched": "msg/s",
    "batched-server-cpu": "µs/msg",
    f"batched-{PARTITIONS}-partitions": "msg/s",
    "paced-p99": "ms",
    "one-at-a-time": "msg/s",
    "one-at-a-time-p99": "ms",
}
"""The figures of one round."""
FULL_BATCHES = {"linger.ms": 20, "enable.idempotence": False}
"""Client settings for throughput. With idempotence, librdkafka spins while its five requests are unanswered, which
takes a core from the servers."""
EAGER_CLIENT = {
    "topic.metadata.refresh.interval.ms": 100,
    "reconnect.backoff.max.ms": 100,
    "retry.backoff.max.ms": 100,
    "log_level": 0,
}
"""Settings with which the client finds a new leader at once, so that its back-off is not counted as downtime."""


@dataclass(frozen=True, slots=True)
class Effort:
    """How much is measured.

    Attributes:
        warm_up_s: For how long each system gets small requests before the first round, for Java's compiler.
        messages: The number of messages in a batched case.
        seconds: The duration of each other case.
        kills: The number of leaders that are killed for each figure.
    """

    warm_up_s: float = 15.0
    rounds: int = 3
    messages: int = 1_000_000
    seconds: float = 3.0
    kills: int = 3


@dataclass(frozen=True, slots=True)
class Contender:
    """A cluster, and the settings of the topics on which it is measured.

    Attributes:
        topic: The name of its topic with one partition.
    """

    name: str
    cluster: LocalCluster | KafkaCluster
    topic: str
    topic_settings: Mapping[str, str] = field(default_factory=dict)

    @property
    def client(self) -> dict[str, Any]:
        return {
            "bootstrap.servers": self.cluster.bootstrap,
            "acks": "all",
            "enable.idempotence": True,
            "log_level": 3,
        }

    @property
    def wide_topic(self) -> str:
        """The name of its topic with several partitions."""
        return f"{self.topic}-wide"

    def create(self, topic: str, replicas: list[list[int]]) -> None:
        """Create a topic with the given replicas for each partition. Kafka makes the first one the leader."""
        settings = {"min.insync.replicas": "2", **self.topic_settings}
        request = NewTopic(topic, len(replicas), replica_assignment=replicas, config=settings)
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})
        admin.create_topics([request])[topic].result(60)

    def leader_id(self, topic: str) -> int:
        """Wait until all three replicas of a topic's first partition are in sync, and return its leader."""
        admin = AdminClient({"bootstrap.servers": self.cluster.bootstrap, "log_level": 0})

        def leader() -> int | None:
            listed = admin.list_topics(timeout=30).topics.get(topic)
            partition = listed and listed.partitions.get(0)
            return (
                partition.leader if partition and len(partition.isrs) == 3 and partition.leader > 0 else None
            )

        return int(wait_for(f"the replicas of {topic} to be in sync", leader, 120, pause_s=0.05))


def _led_by(first: int) -> list[int]:
    return [first, *(node for node in (1, 2, 3) if node != first)]


def _start_up_s(contender: Contender) -> float:
    """Start a new cluster, and return the seconds until it has a topic whose replicas are in sync."""
    start = time.perf_counter()
    contender.cluster.start()
    if isinstance(contender.cluster, LocalCluster):
        contender.cluster.leader()
    contender.create("first", [_led_by(1)])
    contender.leader_id("first")
    return time.perf_counter() - start


def _downtime_s(contender: Contender, topic: str) -> float:
    """Kill the leader of a topic's partition, and return the seconds until the next acknowledgement."""
    producer = connected_producer({**contender.client, **EAGER_CLIENT}, topic)
    leader = contender.cluster.nodes[contender.leader_id(topic)]
    start = time.perf_counter()
    leader.kill()
    produce_and_wait(producer, topic)
    return time.perf_counter() - start


def _raftlog_downtime_s(cluster: LocalCluster, contender: Contender) -> float:
    downtime_s = _downtime_s(contender, "first")
    cluster.start().wait_equal()
    return downtime_s


def _kafka_downtime_s(cluster: KafkaCluster, contender: Contender, *, is_controller: bool) -> float:
    """Measure the downtime of a new partition, whose leader is or is not the active controller."""
    controller = cluster.active_controller().id
    topic = f"failover-{time.time_ns()}"
    contender.create(topic, [_led_by(controller if is_controller else controller % 3 + 1)])
    downtime_s = _downtime_s(contender, topic)
    cluster.start()
    contender.leader_id(topic)
    return downtime_s


def _one_at_a_time(contender: Contender, seconds: float) -> tuple[float, float]:
    """Wait for each acknowledgement before the next message; return messages a second, and their p99 in ms."""
    producer = connected_producer({**contender.client, "linger.ms": 0}, contender.topic)
    latencies: list[float] = []
    start = time.perf_counter()
    while (elapsed := time.perf_counter() - start) < seconds:
        latencies.append(produce_and_wait(producer, contender.topic))
    return len(latencies) / elapsed, sorted(latencies)[int(len(latencies) * 0.99)] * 1000


def _cpu_s(cluster: LocalCluster | KafkaCluster) -> float:
    """Return the user and system time that the three servers have used so far."""
    ticks = 0
    for node in cluster.nodes.values():
        assert node.process is not None
        fields = Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()
        ticks += int(fields[11]) + int(fields[12])
    return ticks / os.sysconf("SC_CLK_TCK")


def _round(contender: Contender, effort: Effort) -> dict[str, float]:
    """Run each case once. The syncs keep one case's unwritten pages from slowing down the next case."""
    client, topic = contender.client, contender.topic
    _, paced_p99 = produce_paced(client, topic, effort.seconds, PACED_PER_S)
    os.sync()
    single_rate, single_p99 = _one_at_a_time(contender, effort.seconds)
    before_s = _cpu_s(contender.cluster)
    batched = produce_batched({**client, **FULL_BATCHES}, topic, effort.messages)
    cpu_us = (_cpu_s(contender.cluster) - before_s) / effort.messages * 1e6
    os.sync()
    wide = produce_batched({**client, **FULL_BATCHES}, contender.wide_topic, effort.messages, PARTITIONS)
    os.sync()
    return dict(zip(UNITS, (batched, cpu_us, wide, paced_p99, single_rate, single_p99), strict=True))


def _under_load(raftlog: Contender, peers: list[Contender], effort: Effort) -> list[Case]:
    """Measure throughput and latency in rounds that alternate between the systems, after a warm-up."""
    contenders = [raftlog, *peers]
    for contender in contenders:
        contender.create(contender.topic, [_led_by(1)])
        contender.create(contender.wide_topic, [_led_by(number % 3 + 1) for number in range(PARTITIONS)])
        contender.leader_id(contender.wide_topic)
        _one_at_a_time(contender, effort.warm_up_s)
        _round(contender, effort)
    samples: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
    for number in range(1, effort.rounds + 1):
        for contender in contenders:
            figures = _round(contender, effort)
            shown = ", ".join(f"{case} {value:,.1f}" for case, value in figures.items())
            print(f"round {number}, {contender.name}: {shown}", file=sys.stderr)
            for case, value in figures.items():
                samples[case, contender.name].append(value)
    median = {key: statistics.median(values) for key, values in samples.items()}
    return [
        Case(f"kafka-{case}", median[case, raftlog.name], unit, median[case, peer.name], peer.name)
        for case, unit in UNITS.items()
        for peer in peers
    ]


def _resident_mib(cluster: LocalCluster | KafkaCluster) -> float:
    return sum(node.resident_mib() for node in cluster.nodes.values())


def beside_kafka(folder: Path, effort: Effort | None = None) -> list[Case]:
    """Compare start-up, failover, throughput, latency and memory. Without Java or Maven, report that and return []."""
    if reason := missing_tools():
        print(f"skipped Kafka. {reason}", file=sys.stderr)
        return []
    effort = effort or Effort()
    brokers = format_cluster(folder, 3, {}, JVM_OPTIONS)
    with LocalCluster(folder, profile="default") as nodes, contextlib.ExitStack() as stack:
        stack.callback(brokers.kill)
        raftlog = Contender("raftlog", nodes, "bench")
        kafka = Contender(f"{KAFKA}, defaults", brokers, "bench")
        flushing = Contender(f"{KAFKA}, flushing", brokers, "flushed", {"flush.messages": "1"})

        # Leaders are killed before the warm-up, because a restarted broker has lost its compiled code.
        start_up_s = _start_up_s(raftlog)
        downtime_s = statistics.median(_raftlog_downtime_s(nodes, raftlog) for _ in range(effort.kills))
        measured = [Case("kafka-start-up", start_up_s, "s", _start_up_s(kafka), KAFKA)]
        for is_controller, role in ((False, "not the active controller"), (True, "the active controller")):
            downtimes = [
                _kafka_downtime_s(brokers, kafka, is_controller=is_controller) for _ in range(effort.kills)
            ]
            peer = f"{KAFKA}, whose leader is {role}"
            measured.append(Case("kafka-leader-killed", downtime_s, "s", statistics.median(downtimes), peer))

        measured += _under_load(raftlog, [flushing, kafka], effort)
        measured.append(Case("kafka-memory", _resident_mib(nodes), "MiB", _resident_mib(brokers), KAFKA))
    return [*measured, Case("kafka-disk-synced-writes", disk_bytes_per_s(folder / "probe") / 1e6, "MB/s")]


def cases() -> list[Case]:
    """Run the comparison, which takes under seven minutes. It needs 20 GB in the working directory."""
    with tempfile.TemporaryDirectory(prefix="bench-", dir=Path.cwd()) as folder:
        return beside_kafka(Path(folder))
