"""Real processes with several shards, and librdkafka: leaders, topics, snapshots and members across all of them."""

from __future__ import annotations

import contextlib
import shutil
from collections import Counter
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource  # type: ignore[attr-defined]
from confluent_kafka.cimpl import NewPartitions
from kafka_requests import ask, connect, errors, found
from message_log import cli, make_topic
from prometheus_client.parser import text_string_to_metric_families

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, wait_for

SHARDS = 6
SETTINGS = """[snapshot]
log_threshold = 10
min_interval_secs = 0.1
keep_entries_max = 0
[kafka]
retention_check_s = 0.2
auto_create_topics = false"""
CLIENT: dict[str, Any] = {"reconnect.backoff.max.ms": 200, "retry.backoff.max.ms": 200, "log_level": 2}


def sharded(folder: Path, founders: int = 3, settings: str = SETTINGS) -> LocalCluster:
    return LocalCluster(folder, founders=founders, top=f"shards = {SHARDS}", settings=settings)


def result(futures: dict[Any, Any]) -> Any:
    (future,) = futures.values()
    return future.result(scaled(20))


def produce(cluster: LocalCluster, mark: str, count: int, partitions: int = SHARDS) -> list[bytes]:
    """Produce count messages to each partition, an entry each, all with one key; return them."""
    settings = {"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "batch.num.messages": 1}
    producer, failures = Producer(CLIENT | settings), list[object]()
    values = [f"{mark}{number}".encode() for number in range(count * partitions)]
    for number, value in enumerate(values):
        producer.produce(
            "t", value, b"key", number % partitions, on_delivery=lambda error, _: failures.append(error)
        )
    assert producer.flush(scaled(30)) == 0
    assert not any(failures)
    return values


def assert_holds(
    cluster: LocalCluster, values: list[bytes], partitions: int = SHARDS, rack: str = ""
) -> None:
    """The topic holds these messages, each once, and no others."""
    settings = {"bootstrap.servers": cluster.bootstrap, "group.id": "g", "enable.partition.eof": True}
    read, ended = list[bytes](), set[int | None]()
    with contextlib.closing(
        Consumer(CLIENT | settings | {"client.rack": rack, "fetch.wait.max.ms": 20})
    ) as consumer:
        consumer.assign([TopicPartition("t", number, OFFSET_BEGINNING) for number in range(partitions)])

        def is_at_the_end() -> bool:
            for message in consumer.consume(500, 0.05):
                if message.error():
                    ended.add(message.partition())
                else:
                    read.append(message.value() or b"")
            return len(ended) == partitions

        wait_for("the end of every partition", is_at_the_end)
    assert sorted(read) == sorted(values)


def wait_spread(cluster: LocalCluster) -> None:
    """Wait until the running nodes lead equally many shards."""
    running = [node for node in cluster.nodes.values() if node.running]

    def is_even() -> bool:
        led = [sum(shard["role"] == "leader" for shard in node.status()["shards"]) for node in running]
        return set(led) == {SHARDS // len(running)}

    wait_for("the leaders to be spread evenly", is_even, 40)


def test_leaders_are_spread_and_a_node_that_was_away_gets_topics_messages_and_leadership_back(
    tmp_path: Path,
) -> None:
    with sharded(tmp_path).start() as cluster:
        make_topic(cluster, partitions=SHARDS)
        produce(cluster, "deleted", 2)
        away = cluster.leader()
        away.kill()
        wait_spread(cluster)
        admin = AdminClient(CLIENT | {"bootstrap.servers": cluster.bootstrap})
        result(admin.delete_topics(["t"]))
        make_topic(cluster, partitions=SHARDS)
        values = produce(cluster, "new", 25)
        away.start()
        cluster.wait_equal()
        wait_spread(cluster)
        assert_holds(cluster, values)
        assert all(f"of shard {shard}" in away.log() for shard in range(SHARDS))

        def named_leaders() -> bool:
            partitions = admin.list_topics("t", timeout=scaled(20)).topics["t"].partitions.values()
            return Counter(partition.leader for partition in partitions) == {1: 2, 2: 2, 3: 2}

        wait_for("metadata to name each partition's leader", named_leaders)
        families = {
            one.name: one for one in text_string_to_metric_families(away.ask("GET", "/metrics")[1].decode())
        }
        assert [sample.labels["shard"] for sample in families["raft_is_leader"].samples] == list("012345")


@pytest.mark.slow
def test_growth_deletion_compaction_and_retention_reach_every_shard_and_outlive_all_nodes(
    tmp_path: Path,
) -> None:
    def configure(name: str, value: str) -> None:
        entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
        result(admin.incremental_alter_configs([ConfigResource("topic", "t", incremental_configs=[entry])]))

    def starts() -> list[int]:
        return [one["start_offset"] for one in cluster.wait_equal()[0]["partitions"]]

    with sharded(tmp_path).start() as cluster:
        make_topic(cluster, partitions=2)
        wait_spread(cluster)
        admin = AdminClient(CLIENT | {"bootstrap.servers": cluster.bootstrap})
        result(admin.create_partitions([NewPartitions("t", 12)]))
        values = produce(cluster, "m", 5, 12)
        for number in range(12):
            assert result(admin.delete_records([TopicPartition("t", number, 1)])).low_watermark == 1
        for node in cluster.nodes.values():
            node.kill()
        assert_holds(cluster.start(), values[12:], 12)

        before = [one["crc"] for one in cluster.wait_equal()[0]["partitions"]]
        configure("cleanup.policy", "compact")
        wait_for(
            "every partition to be compacted",
            lambda: all(one["crc"] not in before for one in cluster.wait_equal()[0]["partitions"]),
        )
        assert_holds(cluster, values[-12:], 12)
        configure("cleanup.policy", "delete")
        configure("retention.ms", "1")
        wait_for("retention to empty all partitions", lambda: starts() == [5] * 12)
        wait_for("their files to go", lambda: not list(tmp_path.glob("**/topics/**/*.log")))


def test_change_of_topics_is_not_acknowledged_while_a_shard_lacks_it(tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text(
        "from raftlog.node.catalog import Catalog\nCatalog.tick = lambda self: None\n"
    )
    with (
        LocalCluster(
            tmp_path, 1, top="shards = 2", environment={"PYTHONPATH": str(tmp_path)}
        ).start() as cluster,
        connect(cluster.leader().kafka) as connection,
    ):
        timeout = timedelta(seconds=scaled(2))
        made = ask(connection, "create_topics", name="t", num_partitions=2, configs=(), timeout=timeout)
        assert errors(made) == {"REQUEST_TIMED_OUT"}
        wait_for("the topic in shard 0", lambda: cluster.leader().status()["partitions"])
        assert sorted(found(ask(connection, "metadata", name="t"), "leader_id")) == [-1, 1]


def test_transactions_are_rejected_with_a_reason(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1, top="shards = 2").start() as cluster:
        with connect(cluster.leader().kafka) as connection:
            for api in ("init_producer_id", "add_partitions_to_txn", "end_txn"):
                refused = ask(connection, api, transactional_id="x", name="t", partitions=(0,))
                assert errors(refused) == {"TRANSACTIONAL_ID_AUTHORIZATION_FAILED"}
        producer = Producer(CLIENT | {"bootstrap.servers": cluster.bootstrap, "transactional.id": "x"})
        with pytest.raises(KafkaException, match="transactions only with shards = 1"):
            producer.init_transactions(scaled(20))


def add(cluster: LocalCluster, node: NodeProcess, *options: str) -> None:
    addresses = ("--kafka", node.kafka, "--peer", node.peer, "--node-admin", node.admin)
    added = cli("add-node", str(node.id), *addresses, *options, "--admin", cluster.nodes[1].admin)
    assert added.returncode == 0, added.stderr


@pytest.mark.slow
def test_every_shard_follows_as_nodes_are_added_replaced_and_removed(tmp_path: Path) -> None:
    def voters() -> set[tuple[int, ...]]:
        return {tuple(shard["voters"]) for shard in cluster.leader().status()["shards"]}

    with sharded(tmp_path, founders=1).start(1) as cluster:
        make_topic(cluster, partitions=SHARDS)
        values = produce(cluster, "alone", 15)
        cluster.start()
        add(cluster, cluster.nodes[2], "--learner")
        add(cluster, cluster.nodes[2])
        add(cluster, cluster.nodes[3])
        assert voters() == {(1, 2, 3)}
        wait_spread(cluster)
        values += produce(cluster, "three", 15)

        wiped = cluster.followers()[-1]
        wiped.kill()
        shutil.rmtree(wiped.folder / "data")
        values += produce(cluster, "two", 3)
        wiped.start()
        replaced = cli("replace-node", str(wiped.id), "--admin", cluster.leader().admin)
        assert replaced.returncode == 0, replaced.stderr
        cluster.wait_equal()
        wait_spread(cluster)

        controller = cluster.leader()
        assert "transfer first" in cli("remove-node", str(controller.id), "--admin", controller.admin).stderr
        assert cli("transfer", str(wiped.id), "--admin", controller.admin).returncode == 0
        wait_for("the transfer", lambda: cluster.leader() is wiped)
        for left in ({1, 2, 3} - {controller.id}, {wiped.id}):
            (gone,) = set(voters().pop()) - left
            removed = cli("remove-node", str(gone), "--admin", wiped.admin)
            assert removed.returncode == 0, removed.stderr
            cluster.nodes[gone].kill()
            assert voters() == {tuple(sorted(left))}
        assert_holds(cluster, values + produce(cluster, "last", 2))


@pytest.mark.slow
def test_a_wiped_node_cannot_help_any_shard_elect_a_leader(tmp_path: Path) -> None:
    with sharded(tmp_path).start() as cluster:
        make_topic(cluster, partitions=SHARDS)
        behind, wiped, complete = cluster.nodes.values()
        cluster.wait_equal()
        behind.kill()
        values = produce(cluster, "m", 15)
        assert complete.ask("POST", "/snapshot")[0] == 200
        complete.kill()
        wiped.kill()
        shutil.rmtree(wiped.folder / "data")
        path = wiped.folder / "node.toml"
        path.write_text(path.read_text().replace("join = false", "join = true"))
        cluster.start(behind.id, wiped.id)

        def elections() -> list[float]:
            page = text_string_to_metric_families(behind.ask("GET", "/metrics")[1].decode())
            return [
                one.value for family in page if family.name == "raft_vote_requests" for one in family.samples
            ]

        wait_for("the wiped node to be heard", lambda: "has lost its data directory" in behind.log())
        asked = max(elections())
        wait_for("every shard to campaign again and again", lambda: min(elections()) > asked + 10, 40)
        assert not any(shard["leader"] for shard in behind.status()["shards"])
        wiped.kill()
        assert_holds(cluster.start(complete.id), values)


@pytest.mark.slow
def test_consumer_reads_all_shards_from_the_node_in_its_rack(tmp_path: Path) -> None:
    cluster = sharded(tmp_path, settings=f"{SETTINGS}\nfollower_fetch = true")
    for node in cluster.nodes.values():
        path = node.folder / "node.toml"
        path.write_text(f'rack = "r{node.id}"\n{path.read_text()}')
    with cluster.start():
        make_topic(cluster, partitions=SHARDS)
        wait_spread(cluster)
        values = produce(cluster, "m", 5)
        cluster.wait_equal()
        assert_holds(cluster, values, rack="r2")
        pages = {node.id: node.ask("GET", "/metrics")[1].decode() for node in cluster.nodes.values()}
        sent = {
            node: int(page.split(f'fetched_bytes_total{{node_id="{node}"}} ')[1].split()[0])
            for node, page in pages.items()
        }
        assert sent[2] > sent[1] + sent[3]
