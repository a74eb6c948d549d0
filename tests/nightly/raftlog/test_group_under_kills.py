"""librdkafka's idempotent producers and a group of five of its consumers, while the leader is killed six times.

A message counts as read once a commit that covers it is acknowledged. A consumer whose commit fails keeps what it has
read, and its next commit covers that too.
"""

from __future__ import annotations

import contextlib
import signal
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, KafkaException, Producer
from message_log import QUICK_SNAPSHOTS, make_topic, planted
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster, wait_for

pytestmark = pytest.mark.slow

MEMBERS, PRODUCERS, PARTITIONS = 5, 2, 10
FORGETFUL = "from raftlog.store.producers import Producers\nProducers.check = lambda self, batch: None\n"


class Clients:
    """The producers and consumers.

    Attributes:
        acked, failed: The messages, by the producers' delivery reports.
        read: What each member has read and committed.
    """

    def __init__(self, bootstrap: str) -> None:
        self.acked: list[bytes] = []
        self.failed: list[bytes] = []
        self.read: list[list[bytes]] = [[] for _ in range(MEMBERS)]
        self.owned = [0] * MEMBERS
        self.stop_producing, self.stop_consuming = threading.Event(), threading.Event()
        self._settings: dict[str, Any] = {
            "bootstrap.servers": bootstrap,
            "reconnect.backoff.max.ms": 500,
            "log_level": 2,
        }

    def produce(self, name: int) -> None:
        def report(error: Any, message: Any) -> None:
            (self.failed if error else self.acked).append(message.value())

        producer, number = Producer({**self._settings, "enable.idempotence": True}), 0
        while not self.stop_producing.is_set():
            number += 1
            producer.produce("t", f"{name}-{number}", partition=number % PARTITIONS, on_delivery=report)
            producer.poll(0.02)
        assert producer.flush(scaled(30)) == 0

    def consume(self, member: int) -> None:
        group = {"group.id": "g", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        uncommitted: list[bytes] = []
        with contextlib.closing(Consumer(self._settings | group)) as consumer:
            consumer.subscribe(["t"], on_revoke=lambda *_: uncommitted.clear())
            while not self.stop_consuming.is_set():
                uncommitted += [one.value() or b"" for one in consumer.consume(500, 0.1) if not one.error()]
                self.owned[member] = len(consumer.assignment())
                with contextlib.suppress(KafkaException):
                    if uncommitted and not any(one.error for one in consumer.commit(asynchronous=False)):
                        self.read[member] += uncommitted
                        uncommitted.clear()

    def counts(self) -> Counter[bytes]:
        return Counter(value for values in self.read for value in values)

    def wait_for_progress(self) -> None:
        before, acked = [len(values) for values in self.read], len(self.acked)
        until(lambda: len(self.acked) > acked + 200, "the producers to go on", 40)
        until(
            lambda: all(len(now) > then for now, then in zip(self.read, before, strict=True)),
            "each member to read",
            40,
        )


def kill_with_batches_in_doubt(cluster: LocalCluster) -> None:
    """Kill the leader when it has sent out batches that it could not acknowledge, so that producers resend them."""
    leader, followers = cluster.leader(), cluster.followers()

    def is_in_doubt() -> bool:
        status = leader.status()
        led = [shard for shard in status["shards"] if shard["role"] == "leader"]
        return sum(shard["last_index"] - shard["commit_index"] for shard in led) > MEMBERS or not led

    for follower in followers:
        follower.send_signal(signal.SIGSTOP)
    until(is_in_doubt, "entries that are not committed")
    leader.kill()
    for follower in followers:
        follower.send_signal(signal.SIGCONT)
    cluster.leader()
    leader.start()
    wait_for("the killed node to follow", lambda: leader.ask("GET", "/health")[0] == 200)


def duplicates(cluster: LocalCluster, kills: int) -> list[bytes]:
    """Return the messages that were read twice; fail if one was lost."""
    make_topic(cluster, partitions=PARTITIONS)
    clients = Clients(cluster.bootstrap)
    with ThreadPoolExecutor(MEMBERS + PRODUCERS) as pool:
        try:
            members = pool.map(clients.consume, range(MEMBERS))
            until(lambda: all(clients.owned), "each member to have partitions")
            producers = pool.map(clients.produce, range(PRODUCERS))
            for _ in range(kills):
                clients.wait_for_progress()
                kill_with_batches_in_doubt(cluster)
            clients.wait_for_progress()
            clients.stop_producing.set()
            list(producers)
            stored = sum(partition["end_offset"] for partition in cluster.wait_equal()[0]["partitions"])
            until(lambda: sum(map(len, clients.read)) >= stored, "the group to read everything")
        finally:
            clients.stop_producing.set()
            clients.stop_consuming.set()
        list(members)
    counts = clients.counts()
    print(f"{len(clients.acked)} acknowledged, {counts.total()} read")
    assert not clients.failed
    assert set(counts) == set(clients.acked)
    return [value for value, count in counts.items() if count > 1]


def test_six_leader_kills_lose_and_duplicate_nothing(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, profile="default").start() as cluster:
        assert duplicates(cluster, kills=6) == []


def test_kills_of_the_leaders_of_six_shards_lose_and_duplicate_nothing(tmp_path: Path) -> None:
    with LocalCluster(
        tmp_path, profile="default", top="shards = 6", settings=QUICK_SNAPSHOTS
    ).start() as cluster:
        assert duplicates(cluster, kills=6) == []
        assert {one["shard"] for one in cluster.wait_equal()[0]["partitions"] if one["end_offset"]} == set(
            range(6)
        )


def test_broker_that_appends_a_resent_batch_again_is_found(tmp_path: Path) -> None:
    with LocalCluster(
        tmp_path, profile="default", environment=planted(tmp_path, FORGETFUL)
    ).start() as cluster:
        assert duplicates(cluster, kills=2)
