"""raftlog answers seeded sequences of requests as a real Kafka broker does, except for the known differences.

Set OUTLAST_SEEDS to a number to run that many seeds of each sequence.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import skips
from benchmarks.kafka_brokers import kafka_cluster, missing_tools
from kafka_answers.comparison import BrokerPair, compare
from kafka_answers.groups import groups
from kafka_answers.messages import idempotence, messages
from kafka_answers.topics import settings, topics
from kafka_answers.transactions import transactions
from message_log import planted

from raftlog.testing.local_cluster import LocalCluster

SEEDS = range(int(os.environ.get("OUTLAST_SEEDS", "6")))
KAFKA_SETTINGS = {
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
}
RAFTLOG_SETTINGS = "[groups]\ninitial_delay_ms = 0"
FORGETFUL = "from raftlog.store.producers import Producers\nProducers.check = lambda self, batch: None\n"


@pytest.fixture(scope="module")
def kafka(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    skips.require(missing_tools())
    with kafka_cluster(tmp_path_factory.mktemp("kafka"), 1, KAFKA_SETTINGS) as cluster:
        yield cluster.bootstrap


@pytest.mark.parametrize("sequence", [messages, idempotence, topics, settings, groups, transactions])
def test_raftlog_answers_as_kafka_does(
    sequence: Callable[[BrokerPair], None], kafka: str, tmp_path: Path
) -> None:
    with LocalCluster(tmp_path, 1, settings=RAFTLOG_SETTINGS).start() as raftlog:
        raftlog.leader()
        for seed in SEEDS:
            found = compare(sequence, seed, kafka, raftlog.bootstrap).unexplained
            assert not found, f"seed {seed}:\n" + "\n".join(map(str, found))


def test_a_broker_that_ignores_sequence_numbers_is_noticed(kafka: str, tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1, environment=planted(tmp_path, FORGETFUL)).start() as raftlog:
        raftlog.leader()
        found = compare(idempotence, 0, kafka, raftlog.bootstrap).unexplained
    assert any(mismatch.is_error and mismatch.raftlog == "NONE" for mismatch in found)
