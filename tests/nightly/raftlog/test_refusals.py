"""A node refuses, with a reason and a remedy, another node's data, a damaged log and a wiped disk."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from hostile_clients import produce
from kafka_requests import connect, errors, receive
from message_log import QUICK_SNAPSHOTS, Writer, assert_nothing_lost, cli, make_topic, planted

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.systems.kafka.wire import record_batch
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, wait_for


def serve_once(node: NodeProcess) -> tuple[int, str]:
    """Start a node that is expected to refuse; return its exit code and log."""
    node.start()
    assert node.process is not None
    return node.process.wait(scaled(20)), node.log()


def test_data_of_another_node_or_cluster_is_refused(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1) as cluster:
        node = cluster.nodes[1]
        cluster.start()
        cluster.leader()
        second = NodeProcess(1, node.folder, node.kafka, node.peer, node.admin)
        code, log = serve_once(second)
        assert code == 64
        assert "in use by another process" in log
        node.stop()
        config = node.folder / "node.toml"
        config.write_text(config.read_text().replace('"local"', '"other"'))
        code, log = serve_once(node)
        assert code == 64
        assert "belongs to node 1 of cluster 'local'" in log


def test_damaged_log_is_refused_with_its_place(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1).start() as cluster:
        node = cluster.nodes[1]
        make_topic(cluster)
        writer = Writer(cluster)
        # Waiting for each write gives at least three records, so the damage does not look like a torn tail.
        for _ in range(3):
            writer.write(50)
        node.kill()
        path = max((node.folder / "data" / "wal").glob("*.wal"))
        data = bytearray(path.read_bytes())
        data[400] ^= 0xFF
        path.write_bytes(data)
        code, log = serve_once(node)
        assert code == 65
        assert "damaged at byte" in log
        assert "hint: this node may have lost acknowledged messages" in log


def test_second_node_with_the_same_id_is_refused_by_its_peers(cluster: LocalCluster, tmp_path: Path) -> None:
    original = cluster.followers()[0]
    twin_folder = tmp_path / "twin"
    twin_folder.mkdir()
    text = (original.folder / "node.toml").read_text()
    from raftlog.testing.local_cluster import free_ports

    kafka, peer, admin = (f"127.0.0.1:{port}" for port in free_ports(3))
    for old, new in ((original.kafka, kafka), (original.peer, peer), (original.admin, admin)):
        text = text.replace(old, new)
    (twin_folder / "node.toml").write_text(text)
    twin = NodeProcess(original.id, twin_folder, kafka, peer, admin)
    twin.start()
    try:
        wait_for("the refusal", lambda: "two nodes have the id" in twin.log())
        assert cluster.leader().ask("PUT", "/kv/x", b"1")[0] == 200
        assert original.status()["leader"] == cluster.leader().id
    finally:
        twin.kill()


def test_full_disk_stops_that_node_alone_and_loses_nothing(tmp_path: Path) -> None:
    with LocalCluster(tmp_path).start() as cluster:
        make_topic(cluster)
        writer = Writer(cluster, idempotent=True)
        writer.write(50)
        victim = cluster.followers()[0]
        victim.stop()
        victim.environment = {"RAFTLOG_TEST_FILE_BYTES_MAX": str(300_000)}
        victim.start()
        cluster.leader()
        for _ in range(40):
            writer.write(100)
            if not victim.running:
                break
        assert victim.process is not None
        assert victim.process.wait(scaled(10)) == 74
        assert "hint:" in victim.log()
        victim.environment = {}
        victim.start()
        assert_nothing_lost(cluster, writer)


@pytest.mark.slow
def test_more_partitions_than_descriptors_stop_no_node(tmp_path: Path) -> None:
    few = planted(tmp_path, "import resource\nresource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))")
    with LocalCluster(tmp_path, profile="default", environment=few).start() as cluster:
        make_topic(cluster, "t", 256)
        with connect(cluster.leader().kafka) as connection:
            connection.sendall(
                sent := produce([(b"t", number) for number in range(256)], record_batch(b"x", 1))
            )
            assert not errors(receive(connection, sent))
        for node in cluster.nodes.values():
            assert node.ask("POST", "/snapshot", timeout_s=scaled(30))[0] == 200
            node.kill()
            node.start()
            states = cluster.wait_equal()
            assert [one["end_offset"] for one in states[0]["partitions"]] == [1] * 256
        assert all(node.running for node in cluster.nodes.values())


def test_a_node_with_a_wiped_disk_is_refused_until_it_is_replaced(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, profile="default", settings=QUICK_SNAPSHOTS).start() as cluster:
        make_topic(cluster)
        cluster.wait_equal()
        leader, (wiped, behind) = cluster.leader(), cluster.followers()
        behind.kill()
        writer = Writer(cluster)
        writer.write(100)  # stored on two of three disks, one of which is wiped next
        leader.kill()
        wiped.kill()
        shutil.rmtree(wiped.folder / "data")
        behind.start()
        code, log = serve_once(wiped)
        assert code == 65, log
        assert f"raftlog replace-node {wiped.id}" in log
        assert behind.status()["role"] != "leader", "it and the emptied disk are no majority"
        leader.start()
        cluster.leader()
        config = wiped.folder / "node.toml"
        config.write_text(config.read_text().replace("join = false", "join = true"))
        wiped.start()
        replaced = cli("replace-node", str(wiped.id), "--admin", behind.admin)
        assert replaced.returncode == 0, replaced.stderr
        writer.write(20)
        assert_nothing_lost(cluster, writer)
        assert cluster.leader().status()["voters"] == [1, 2, 3]


def test_an_invalid_config_exits_64(tmp_path: Path) -> None:
    path = tmp_path / "node.toml"
    path.write_text("cluster = 1")
    checked = cli("check-config", "--config", str(path))
    assert checked.returncode == 64
    assert "node.toml" in checked.stderr
    with pytest.raises(KafkaException):
        AdminClient({"bootstrap.servers": "127.0.0.1:1"}).list_topics(timeout=0.2)
