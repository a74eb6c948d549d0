"""Common Kafka clients go through the scenario of tests/support/client_scenario.py with their default settings.

node-rdkafka, which must be compiled, takes part if NODE_RDKAFKA names its folder. The Java client and the Go clients
have test files of their own.
"""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Iterator

import pytest
from client_scenario import PROGRAMS, Client, assert_completed, program, run_scenario
from confluent_kafka.admin import AdminClient
from confluent_kafka.admin._config import ConfigResource
from confluent_kafka.cimpl import NewPartitions, NewTopic
from skips import cannot, needs

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster

OPTIONAL = ["node-rdkafka"] if os.environ.get("NODE_RDKAFKA") else []
NAMES = ("confluent-kafka", "kcat", "kafka-python", "aiokafka", "kafkajs", *OPTIONAL)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("table"), profile="default").start() as one:
        one.leader()
        yield one


@pytest.fixture(scope="module")
def clients(cluster: LocalCluster, kafkajs: str) -> dict[str, Client]:
    """Every client, after it has run as much of the scenario as it could."""

    def kcat(what: str, topic: str) -> list[str]:
        consume = ["-G", f"group-{topic}", "-u", "-q", "-X", "auto.offset.reset=earliest", topic]
        how = {
            "produce": ["-P", "-t", topic],
            "consume": consume,
            "read-committed": consume,
            "transact": ["-P", "-t", topic, "-X", f"transactional.id={topic}"],
        }
        return ["kcat", "-b", cluster.bootstrap, *how[what]]

    commands = {
        "confluent-kafka": program(cluster, sys.executable, PROGRAMS / "of_confluent_kafka.py"),
        "kcat": kcat,
        "kafka-python": program(cluster, sys.executable, PROGRAMS / "of_kafka_python.py"),
        "aiokafka": program(cluster, sys.executable, PROGRAMS / "of_aiokafka.py"),
        "kafkajs": program(cluster, "node", PROGRAMS / "of_kafkajs.js"),
        "node-rdkafka": program(cluster, "node", PROGRAMS / "of_node_rdkafka.js"),
    }
    there = [
        name for name in NAMES if (name != "kafkajs" or kafkajs) and (name != "kcat" or shutil.which("kcat"))
    ]
    all_of_them = {name: Client(name, commands[name], cluster.folder, kafkajs) for name in there}
    run_scenario(cluster, list(all_of_them.values()))
    return all_of_them


def test_an_unsupported_topic_setting_is_rejected_with_a_reason(cluster: LocalCluster) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    kept = {"retention.ms": "60000", "min.insync.replicas": "2"}
    for name, config, words in (
        ("short", {"retention.ms": "soon"}, "must be an integer"),
        ("tidy", {"cleanup.policy": "tidy"}, "delete, compact or both"),
        ("packed", {"compression.type": "lz4"}, "cannot set compression.type"),
        ("odd", {"colour": "red"}, "does not support the topic setting colour"),
        ("alike", kept, ""),
    ):
        refused = admin.create_topics([NewTopic(name, 1, config=config)])[name].exception(scaled(20))
        assert words in str(refused) if words else refused is None
    described = admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, "alike")])
    for found in described.values():
        assert kept.items() <= {key: entry.value for key, entry in found.result(scaled(20)).items()}.items()
    admin.create_partitions([NewPartitions("alike", 3)])["alike"].result(scaled(20))
    topics = admin.list_topics(timeout=scaled(20)).topics
    assert "alike" in topics
    assert "short" not in topics


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=needs("kcat")) if name == "kcat" else name for name in NAMES]
)
@pytest.mark.slow
def test_client_completes_every_operation(name: str, clients: dict[str, Client]) -> None:
    cannot(None if name in clients else f"{name} cannot be fetched: there is no npm, or no network")
    assert_completed(clients[name])
