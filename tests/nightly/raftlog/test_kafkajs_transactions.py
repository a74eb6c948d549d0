"""kafkajs sends EndTxn only once and cannot go on if that fails, so a leader change must not make it fail."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import select
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from checkout import CHECKOUT
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from message_log import make_topic, settings, transfer
from skips import cannot

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster

PROGRAM = CHECKOUT / "tests/support/kafka_clients" / "kafkajs_transactions.js"
TOPIC = "t"
"""Also the transactional ID and the group."""
MOMENTS = ("first send", "second send", "sendOffsets", "commit", "abort")
"""The step before which the leader changes."""


class KafkajsProducer:
    """One kafkajs process, driven step by step."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process

    def step(self, *step: object) -> Any:
        """Return the result of a step. Raises RuntimeError with kafkajs's error."""
        stdin, stdout = self._process.stdin, self._process.stdout
        assert stdin is not None
        assert stdout is not None
        stdin.write(json.dumps(step).encode() + b"\n")
        assert select.select([stdout], [], [], scaled(60))[0], f"kafkajs did not finish {step}"
        answer = json.loads(stdout.readline())
        if "error" in answer:
            raise RuntimeError(answer["error"])
        return answer["result"]


@contextlib.contextmanager
def producer_of(cluster: LocalCluster, modules: str) -> Iterator[KafkajsProducer]:
    with subprocess.Popen(
        ["node", PROGRAM, cluster.bootstrap, TOPIC],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        bufsize=0,
        env={**os.environ, "NODE_PATH": modules, "KAFKAJS_NO_PARTITIONER_WARNING": "1"},
    ) as process:
        try:
            producer = KafkajsProducer(process)
            producer.step("connect")
            yield producer
        finally:
            process.kill()


def kill(cluster: LocalCluster) -> None:
    """Kill the leader, and do not wait for the next one."""
    cluster.leader().kill()


def hand_over(cluster: LocalCluster) -> None:
    transfer(cluster, cluster.followers()[0])


def committed(cluster: LocalCluster) -> tuple[list[list[int]], int]:
    """Return what a read_committed consumer finds in both partitions, and the group's offset."""
    own = {"group.id": TOPIC, "enable.auto.commit": False, "enable.partition.eof": True}
    with contextlib.closing(Consumer(settings(cluster) | own | {"fetch.wait.max.ms": 20})) as consumer:
        consumer.assign([TopicPartition(TOPIC, number, OFFSET_BEGINNING) for number in (0, 1)])
        values: list[list[int]] = [[], []]
        unfinished = {0, 1}
        while unfinished:
            message = consumer.poll(scaled(30))
            assert message is not None, "the end was never reached"
            if message.error() is None:
                values[message.partition() or 0].append(int(message.value() or b""))
            else:
                unfinished.remove(message.partition() or 0)
        return values, consumer.committed([TopicPartition(TOPIC, 0)], scaled(30))[0].offset


@pytest.mark.alone
def test_one_producer_ends_every_transaction_across_20_leader_changes(tmp_path: Path, kafkajs: str) -> None:
    cannot(None if kafkajs else "kafkajs cannot be fetched: there is no npm, or no network")
    changes = list(itertools.product(MOMENTS, (kill, hand_over))) * 2
    with LocalCluster(tmp_path).start() as cluster:
        make_topic(cluster, TOPIC, 2)
        first_term = cluster.leader().status()["term"]
        expected = []
        with producer_of(cluster, kafkajs) as producer:
            for number, (moment, change) in enumerate(changes):
                end = "abort" if moment == "abort" else "commit"
                steps = {
                    "begin": ("begin",),
                    "first send": ("send", 0, str(number)),
                    "second send": ("send", 1, str(number)),
                    "sendOffsets": ("sendOffsets", 0, number),
                    end: (end,),
                }
                for name, step in steps.items():
                    if name == moment:
                        change(cluster)
                    producer.step(*step)
                expected += [number] if end == "commit" else []
                cluster.start().wait_equal()
            # Nothing is left open, or it would hide this transaction.
            for step in (("begin",), ("send", 0, "-1"), ("send", 1, "-1"), ("commit",)):
                producer.step(*step)
        assert cluster.leader().status()["term"] >= first_term + 20
        assert committed(cluster) == ([[*expected, -1]] * 2, expected[-1])
