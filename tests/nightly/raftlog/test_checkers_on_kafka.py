"""The log workloads and their checkers against three real Kafka brokers, while leaders are killed."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import skips
from benchmarks.kafka_brokers import KafkaCluster, kafka_cluster, missing_tools
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from waiting import for_s, until

from outlast._internal.base.clock import deadline_ns
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_worker import ProtocolWorker
from outlast._internal.drill.workloads.read_back import ExternalFinalRead
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.durability.lost_writes import LostWrites
from outlast._internal.results.checkers.logs.log_order import LogOrder
from outlast._internal.results.history.history import History
from outlast._internal.results.history.reading import read_ops
from outlast._internal.systems.kafka.group_reads import GroupReads
from outlast._internal.systems.kafka.transaction_checker import LogTransactions

pytestmark = [pytest.mark.slow, skips.unless(missing_tools())]

PARTITIONS = 3
SETTINGS = {
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "group.initial.rebalance.delay.ms": 0,
    "broker.heartbeat.interval.ms": 500,
    "broker.session.timeout.ms": 4000,
}
CHECKERS = {
    "log": (LostWrites(workload="log"), LogOrder("log")),
    "log-group": (LostWrites(workload="log-group"), LogOrder("log-group"), GroupReads()),
    "log-transactions": (LostWrites(workload="log-transactions"), LogTransactions()),
}


def is_healthy(kafka: KafkaCluster) -> bool:
    """Whether the workloads' topics and Kafka's two exist, with all replicas in sync."""
    try:
        topics = (
            AdminClient({"bootstrap.servers": kafka.bootstrap, "log_level": 0}).list_topics(timeout=2).topics
        )
    except KafkaException:
        return False
    in_sync = {len(partition.isrs) for topic in topics.values() for partition in topic.partitions.values()}
    return len(topics) == len(CHECKERS) + 2 and in_sync == {3}


def run_while_killing(kafka: KafkaCluster, configs: list[WorkerConfig]) -> None:
    """Kill each broker in turn, so that every partition loses its leader, and so does every coordinator."""

    def run_healthy() -> None:
        until(lambda: is_healthy(kafka), "all replicas to be in sync", 90, poll_s=0.5)
        until(for_s(5), "the clients to work")

    workers = [ProtocolWorker(config) for config in configs]
    with ThreadPoolExecutor(len(workers)) as pool:
        running = [pool.submit(worker.run) for worker in workers]
        try:
            for broker in kafka.nodes.values():
                run_healthy()
                broker.kill()
                kafka.start()
            run_healthy()
        finally:
            for worker in workers:
                worker.stop()
        for future in running:
            future.result(scaled(30))


@pytest.mark.timeout(600)
def test_histories_from_kafka_pass_the_log_checkers(tmp_path: Path) -> None:
    with kafka_cluster(tmp_path, 3, SETTINGS) as kafka:
        configs = [
            WorkerConfig(
                "load",
                str(tmp_path / workload),
                kafka.bootstrap,
                4,
                workload,
                transport="kafka",
                target=workload,
                pause_s=0.05,
                params={"partitions": PARTITIONS, "members": 2},
            )
            for workload in CHECKERS
        ]
        run_while_killing(kafka, configs)
        finals = {config.workload: asyncio.run(ExternalFinalRead(config).read()) for config in configs}
    failed = []
    for workload, checkers in CHECKERS.items():
        history = History(read_ops(tmp_path / workload), final=finals[workload])
        for finding in (checker.check(history, deadline_ns(30)) for checker in checkers):
            print(f"{workload}: {finding.name}: {finding.summary}")
            if finding.verdict is not Verdict.PASS:
                failed.append(finding)
    assert not failed
