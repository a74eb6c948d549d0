"""Helpers for a local raftlog cluster: they create topics, write messages and read them back."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, wait_for

QUICK_SNAPSHOTS = "[snapshot]\nlog_threshold = 200\nmin_interval_secs = 0.1"

MOVED = (
    KafkaError.NOT_LEADER_FOR_PARTITION,
    KafkaError.NOT_CONTROLLER,
    KafkaError.REQUEST_TIMED_OUT,
    KafkaError._TIMED_OUT,  # the client's own timeout, while it waits to learn the leader
    KafkaError.TOPIC_ALREADY_EXISTS,
)
"""The errors of CreateTopics when the leader has changed, or when the previous leader had created the topic."""


ATTEMPT_S = 5.0
"""The timeout of one attempt. A client with stale metadata keeps asking the old leader until it expires."""


def make_topic(cluster: LocalCluster, name: str = "t", partitions: int = 1) -> None:
    cluster.leader()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})

    def is_made() -> bool:
        """Try to create the topic. Leadership can move meanwhile if the members are short of CPU time."""
        try:
            made = admin.create_topics([NewTopic(name, partitions)], request_timeout=ATTEMPT_S)
            made[name].result(scaled(20))
        except KafkaException as error:
            code = error.args[0].code()
            if code not in MOVED:
                raise
            return bool(code == KafkaError.TOPIC_ALREADY_EXISTS)
        return True

    wait_for(f"the topic {name}", is_made)


class Writer:
    """Produces unique messages, one in each batch, and remembers those that were acknowledged.

    With ``idempotent``, no two messages share a log entry.
    """

    def __init__(
        self, cluster: LocalCluster, topic: str = "t", timeout_ms: int = 20_000, *, idempotent: bool = False
    ) -> None:
        self.acked: list[bytes] = []
        self.failed = 0
        self._topic, self._number = topic, 0
        self._producer = Producer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "acks": "all",
                "linger.ms": 0,
                "batch.num.messages": 1,
                "enable.idempotence": idempotent,
                "delivery.timeout.ms": int(scaled(timeout_ms)),
                "request.timeout.ms": int(scaled(min(timeout_ms, 3000))),
                "retry.backoff.ms": 20,
                "topic.metadata.refresh.interval.ms": 500,
                "reconnect.backoff.max.ms": 200,
            }
        )

    def write(self, count: int) -> None:
        """Produce count messages and wait for every answer."""
        for _ in range(count):
            self._number += 1
            payload = b"message %d" % self._number
            self._producer.produce(self._topic, payload, partition=0, on_delivery=self._answered)
            self._producer.poll(0)
        assert self._producer.flush(scaled(30)) == 0

    def _answered(self, error: Any, message: Any) -> None:
        if error is None:
            self.acked.append(message.value())
        else:
            self.failed += 1


def transfer(cluster: LocalCluster, successor: NodeProcess) -> None:
    """Make a node the leader."""
    wait_for(
        f"node {successor.id} to lead",
        lambda: cluster.leader().ask("POST", f"/transfer/{successor.id}") and cluster.leader() is successor,
    )


def settings(cluster: LocalCluster) -> dict[str, Any]:
    return {"bootstrap.servers": cluster.bootstrap, "reconnect.backoff.max.ms": 200, "log_level": 0}


def begun(
    cluster: LocalCluster, topic: str, value: str, name: str = "", timeout_ms: int = 600_000
) -> Producer:
    """Return a new producer whose open transaction has a message."""
    own = {"transactional.id": name or topic, "transaction.timeout.ms": timeout_ms}
    producer = Producer(settings(cluster) | own)
    producer.init_transactions(scaled(30))
    producer.list_topics(topic, scaled(30))
    producer.begin_transaction()
    producer.produce(topic, value, partition=0)
    assert producer.flush(scaled(30)) == 0
    return producer


def read_all(
    cluster: LocalCluster,
    count: int,
    topic: str = "t",
    timeout_s: float = 30,
    goes_on: Callable[[], bool] = lambda: True,
) -> list[bytes]:
    """Consume until ``count`` distinct messages have arrived, the time is up, or ``goes_on`` returns False."""
    consumer = Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": "g", "enable.auto.commit": False}
    )
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    found: list[bytes] = []
    end = time.monotonic() + scaled(timeout_s)
    try:
        while len(set(found)) < count and time.monotonic() < end and goes_on():
            for message in consumer.consume(500, 0.2):
                value = message.value()
                if message.error() is None and value is not None:
                    found.append(value)
    finally:
        consumer.close()
    return found


def assert_nothing_lost(cluster: LocalCluster, writer: Writer) -> None:
    assert writer.acked
    found = read_all(cluster, len(writer.acked))
    assert set(writer.acked) <= set(found)
    assert len(found) == len(set(found)), "an idempotent state machine appends nothing twice"
    cluster.wait_equal()


def planted(folder: Path, code: str) -> dict[str, str]:
    """Return the environment of a node that runs some code before it starts."""
    folder.mkdir(exist_ok=True)
    (folder / "sitecustomize.py").write_text(code)
    return {"PYTHONPATH": f"{folder}:{os.environ.get('PYTHONPATH', '')}"}


def cli(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "raftlog", *arguments],
        capture_output=True,
        text=True,
        timeout=scaled(60),
        check=False,
    )
