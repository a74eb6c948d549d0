"""The cases of ``bench raftlog`` that librdkafka drives: rates, latencies, and ten million messages."""

from __future__ import annotations

import contextlib
import os
import statistics
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from benchmarks.case import Case
from raftlog.testing.local_cluster import LocalCluster, wait_for

_COPIES = 6
"""Three nodes share the disk, and each writes a message to its log and to its partition."""


@contextlib.contextmanager
def raftlog_cluster(folder: Path, profile: str = "default", settings: str = "") -> Iterator[LocalCluster]:
    """Run three raftlog nodes with the topic that the clients use."""
    with LocalCluster(folder, profile=profile, settings=settings).start() as cluster:
        make_topic(cluster, "bench")
        yield cluster


def make_topic(cluster: LocalCluster, name: str, partitions: int = 1) -> None:
    """Make a topic, through a real client."""
    cluster.leader()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_topics([NewTopic(name, partitions)])[name].result(30)
    cluster.wait_equal()


def kafka_client(folder: Path, seconds: float = 4.0) -> list[Case]:
    """Measure librdkafka's rate of 256-byte messages, its produce p99 and its fetch p50."""
    with raftlog_cluster(folder) as cluster:
        _, p99 = produce_paced(_client(cluster, 2), "bench", seconds, 22_000)
        rate, _ = produce_paced(_client(cluster, 2), "bench", seconds, None)
        fetch = _fetch_latency(cluster)
        make_topic(cluster, "batched")
        batched = produce_batched(_client(cluster, 20), "batched", 1_000_000)
        fetched = _fetch_all(cluster, "batched", 1_000_000)
    disk = disk_bytes_per_s(folder / "probe") / (256 * _COPIES)
    return [
        Case("kafka-client", rate, "msg/s"),
        Case("kafka-client-produce-p99", p99, "ms"),
        Case("kafka-client-fetch-p50", fetch, "ms"),
        Case(
            "kafka-client-batched",
            batched,
            "msg/s",
            disk,
            f"disk limit, with {_COPIES} copies of each message",
        ),
        Case("kafka-client-fetch", fetched, "msg/s"),
    ]


def sustained(folder: Path) -> list[Case]:
    """Measure the produce p99 at 20 MB a second, for long enough that a snapshot must sync over 100 MB."""
    with raftlog_cluster(folder) as cluster:
        _, p99 = produce_paced(_client(cluster, 2), "bench", 10.0, 8_000, 2_500)
    return [Case("kafka-client-20mb-p99", p99, "ms")]


def disk_bytes_per_s(path: Path, mib: int = 1024) -> float:
    """Return how many bytes a second one writer can make durable, a MiB at a time."""
    os.sync()
    block, start = os.urandom(1 << 20), time.perf_counter()
    with path.open("wb", buffering=0) as file:
        for _ in range(mib):
            file.write(block)
            os.fdatasync(file)
    return mib * len(block) / (time.perf_counter() - start)


def _client(cluster: LocalCluster, linger_ms: int) -> dict[str, Any]:
    return {"bootstrap.servers": cluster.bootstrap, "acks": "all", "linger.ms": linger_ms}


def connected_producer(config: Mapping[str, Any], topic: str) -> Producer:
    """Return a producer that has stored a message already, so that finding the leader is not timed."""
    producer = Producer(dict(config))
    produce_and_wait(producer, topic)
    return producer


def produce_and_wait(producer: Producer, topic: str) -> float:
    """Produce a message of 256 bytes, and return the seconds until it was acknowledged."""
    errors: list[object] = []
    start = time.perf_counter()
    producer.produce(topic, b"x" * 256, partition=0, on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    if errors != [None]:
        raise RuntimeError(f"a message to {topic} was not acknowledged: {errors or 'timed out'}")
    return time.perf_counter() - start


def produce_paced(
    config: Mapping[str, Any], topic: str, seconds: float, rate: float | None, message_bytes: int = 256
) -> tuple[float, float]:
    """Produce at a rate, or as fast as it goes; return the acknowledged messages a second, and their p99 in ms."""
    producer = connected_producer(config, topic)
    message = b"x" * message_bytes
    latencies: list[float] = []
    sent, start = 0, time.perf_counter()
    while (now := time.perf_counter() - start) < seconds:
        due = int(now * rate) - sent if rate else 500
        for _ in range(due):
            at = time.perf_counter()

            def delivered(error: Any, _message: Any, at: float = at) -> None:
                if error is not None:
                    raise RuntimeError(str(error))
                latencies.append(time.perf_counter() - at)

            while True:
                try:
                    producer.produce(topic, message, partition=0, on_delivery=delivered)
                    break
                except BufferError:
                    producer.poll(0.01)
        sent += due
        producer.poll(0.001 if rate else 0)
    if producer.flush(30):
        raise RuntimeError("not all messages were acknowledged")
    elapsed = time.perf_counter() - start
    return len(latencies) / elapsed, sorted(latencies)[int(len(latencies) * 0.99)] * 1000


def _fetch_latency(cluster: LocalCluster, rounds: int = 300) -> float:
    """Return the median time in ms from a message's acknowledgement until a waiting consumer has fetched it."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "linger.ms": 0})
    consumer = Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": "bench", "fetch.wait.max.ms": 500}
    )
    _, end = consumer.get_watermark_offsets(TopicPartition("bench", 0), timeout=10)
    consumer.assign([TopicPartition("bench", 0, end)])
    latencies = []
    for number in range(rounds):
        producer.produce("bench", b"%d" % number, partition=0)
        producer.flush(10)
        acked = time.perf_counter()
        while True:
            message = consumer.poll(5)
            if message is not None and message.error() is None and message.value() == b"%d" % number:
                break
        latencies.append((time.perf_counter() - acked) * 1000)
    consumer.close()
    return statistics.median(latencies[20:])


def produce_batched(config: Mapping[str, Any], topic: str, messages: int, partitions: int = 1) -> float:
    """Produce in large batches, with delivery reports only for failures. Return the messages a second."""
    failures: list[object] = []
    reports = {"delivery.report.only.error": True, "on_delivery": lambda error, _: failures.append(error)}
    producer = Producer({**config, **reports})
    message = b"x" * 256
    for partition in range(partitions):  # finding the leaders is not timed
        producer.produce(topic, message, partition=partition)
    producer.flush(60)
    start = time.perf_counter()
    for number in range(messages):
        while True:
            try:
                producer.produce(topic, message, partition=number % partitions)
                break
            except BufferError:
                producer.poll(0.005)
    if producer.flush(60) or failures:
        raise RuntimeError(f"not all messages were acknowledged: {failures[:1]}")
    return messages / (time.perf_counter() - start)


def _fetch_all(cluster: LocalCluster, topic: str, messages: int) -> float:
    """Read a topic from its start; return messages a second."""
    # By default librdkafka pauses for a second whenever its own queue is full.
    consumer = Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": "bench", "fetch.queue.backoff.ms": 5}
    )
    consumer.assign([TopicPartition(topic, 0, 0)])
    start, left = time.perf_counter(), messages
    while left:
        received = consumer.consume(min(left, 10_000), 10)
        if not received or received[-1].error():
            raise RuntimeError(f"{left} messages did not arrive")
        left -= len(received)
    elapsed = time.perf_counter() - start
    consumer.close()
    return messages / elapsed


def ten_million(folder: Path, messages: int = 10_000_000) -> list[Case]:
    """Measure the leader's memory after a tenth of the messages and after all, and a killed follower's restart time."""
    with raftlog_cluster(folder) as cluster:
        produce_batched(_client(cluster, 20), "bench", messages // 10)
        leader = cluster.leader()
        early_mib = leader.resident_mib()
        produce_batched(_client(cluster, 20), "bench", messages - messages // 10)
        late_mib = leader.resident_mib()
        cluster.wait_equal(60)
        follower = cluster.followers()[0]
        follower.ask("POST", "/snapshot", timeout_s=120)
        follower.kill()
        start = time.perf_counter()
        follower.start()
        wait_for(
            "the node to recover", lambda: follower.status()["partitions"][0]["end_offset"] >= messages, 60
        )
        restart_s = time.perf_counter() - start
    return [
        Case("memory-10m", late_mib, "MiB", early_mib, "after a tenth of the messages"),
        Case("restart-10m", restart_s, "s"),
    ]
