"""Real processes on loopback: what is acked survives kills, and what cannot be served is refused with a
reason."""

from __future__ import annotations

import contextlib
import json
import re
import signal
import socket
import struct
import time
from pathlib import Path

import pytest
from confluent_kafka import Producer
from message_log import QUICK_SNAPSHOTS, Writer, assert_nothing_lost, cli, make_topic, read_all

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster, wait_for


@pytest.mark.alone
def test_a_leader_kill_loses_nothing_and_a_new_leader_is_elected_in_time(cluster: LocalCluster) -> None:
    make_topic(cluster)
    writer = Writer(cluster)
    writer.write(300)
    old = cluster.leader()
    old.kill()
    start = time.monotonic()
    new = cluster.leader()
    assert time.monotonic() - start < scaled(2.0)
    assert new is not old
    writer.write(300)
    old.start()
    cluster.leader()
    writer.write(50)
    assert_nothing_lost(cluster, writer)


def test_stopped_follower_catches_up_by_snapshot(cluster: LocalCluster) -> None:
    make_topic(cluster)
    writer = Writer(cluster, idempotent=True)
    writer.write(50)
    behind = cluster.followers()[0]
    assert behind.stop() == 0
    for _ in range(8):
        writer.write(120)
    leader = cluster.leader()

    def truncated() -> bool:
        return int(leader.status()["first_index"]) > 300

    for _ in range(30):
        if truncated():
            break
        writer.write(100)
    assert truncated()
    behind.start()
    cluster.wait_equal(30)
    metrics = behind.ask("GET", "/metrics")[1].decode()
    assert float(re.findall(r"raft_snapshots_received_total\{[^}]*\} (\S+)", metrics)[0]) >= 1
    assert_nothing_lost(cluster, writer)


def test_total_outage_brings_every_acked_message_back(cluster: LocalCluster) -> None:
    make_topic(cluster)
    writer = Writer(cluster, idempotent=True)
    writer.write(400)
    for node in cluster.nodes.values():
        node.kill()
    cluster.start()
    cluster.leader()
    writer.write(20)
    assert_nothing_lost(cluster, writer)


def test_minority_accepts_no_write_and_steps_down(cluster: LocalCluster) -> None:
    make_topic(cluster)
    leader = cluster.leader()
    for node in cluster.followers():
        node.kill()
    wait_for("the leader to step down", lambda: leader.status()["role"] != "leader")
    writer = Writer(cluster, timeout_ms=1500)
    writer.write(5)
    assert (writer.acked, writer.failed) == ([], 5)
    assert leader.ask("GET", "/health")[0] == 503
    assert leader.ask("PUT", "/kv/x", b"1")[0] == 421
    cluster.start()
    cluster.leader()
    writer = Writer(cluster)
    writer.write(5)
    assert_nothing_lost(cluster, writer)


def test_frozen_leader_is_replaced_and_comes_back_as_a_follower(cluster: LocalCluster) -> None:
    make_topic(cluster)
    writer = Writer(cluster)
    writer.write(50)
    old = cluster.leader()
    old.send_signal(signal.SIGSTOP)
    others = [node for node in cluster.nodes.values() if node is not old]
    try:
        wait_for("another leader", lambda: any(one.status()["role"] == "leader" for one in others))
    finally:
        old.send_signal(signal.SIGCONT)
    wait_for("it to follow", lambda: old.status()["role"] == "follower")
    writer.write(50)
    assert_nothing_lost(cluster, writer)


def test_graceful_stop_hands_leadership_over_first(cluster: LocalCluster) -> None:
    make_topic(cluster)
    old = cluster.leader()
    assert old.stop() == 0
    assert cluster.leader(timeout_s=2).id != old.id


def test_one_node_grows_into_a_cluster_and_shrinks_again(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, founders=1, settings=QUICK_SNAPSHOTS) as cluster:
        cluster.start(1)
        make_topic(cluster)
        writer = Writer(cluster)
        writer.write(300)
        for number in (2, 3):
            node = cluster.nodes[number]
            node.start()
            wait_for("it to listen", node.status)
            added = cli(
                *("add-node", str(number), "--kafka", node.kafka, "--peer", node.peer),
                *("--node-admin", node.admin, "--admin", cluster.nodes[1].admin),
            )
            assert added.returncode == 0, added.stderr
            wait_for("it to catch up", lambda node=node: node.status()["applied_index"] > 2)  # type: ignore[misc]
        writer.write(50)
        states = cluster.wait_equal()
        assert all(state["voters"] == [1, 2, 3] for state in states)
        cluster.nodes[1].kill()
        writer.write(50)
        removed = cli("remove-node", "1", "--admin", cluster.leader().admin)
        assert removed.returncode == 0, removed.stderr
        writer.write(20)
        assert_nothing_lost(cluster, writer)
        assert cluster.leader().status()["voters"] == [2, 3]


def test_transfer_and_status_through_the_command_line(cluster: LocalCluster) -> None:
    target = cluster.followers()[0]
    asked = cli("transfer", str(target.id), "--admin", cluster.nodes[1].admin)
    assert asked.returncode == 0, asked.stderr
    wait_for("the transfer", lambda: target.status()["role"] == "leader")
    status = cli("status", "--admin", target.admin)
    assert json.loads(status.stdout)["role"] == "leader"
    assert cli("snapshot", "--admin", target.admin).returncode == 0
    assert cli("status", "--admin", "127.0.0.1:1").returncode == 69
    assert cli("frobnicate").returncode == 64


def test_registers_are_linearizable_through_any_node(cluster: LocalCluster) -> None:
    leader, follower = cluster.leader(), cluster.followers()[0]
    for number in range(30):
        assert leader.ask("PUT", "/kv/k", b"%d" % number)[0] == 200
        assert follower.ask("GET", "/kv/k") == (200, b"%d" % number)
    assert leader.ask("PUT", "/kv/k?expect=29", b"30")[0] == 200
    assert leader.ask("PUT", "/kv/k?expect=29", b"31")[0] == 412
    assert leader.ask("PUT", "/kv/new?expect_absent=1", b"1")[0] == 200
    assert leader.ask("PUT", "/kv/new?expect_absent=1", b"2")[0] == 412
    code, body = follower.ask("PUT", "/kv/k", b"no")
    assert (code, json.loads(body)["leader"]) == (421, leader.id)
    assert follower.ask("GET", "/kv/none")[0] == 404


def test_the_documented_metrics_are_exported_with_the_node_id(cluster: LocalCluster) -> None:
    make_topic(cluster)
    Writer(cluster).write(20)
    leader = cluster.leader()
    text = leader.ask("GET", "/metrics")[1].decode()
    for name in (
        *("raft_leader_elections_total", "raft_append_entries_total", "raft_vote_requests_total"),
        *("raft_heartbeats_total", "raft_log_entries", "raft_current_term", "raft_commit_index"),
        *("raft_append_seconds_count", "raft_commit_seconds_count", "raft_snapshots_total"),
    ):
        (value,) = re.findall(rf'^{name}{{node_id="{leader.id}"}} (\S+)$', text, re.M)
        assert float(value) > 0 or name == "raft_snapshots_total", name
    assert text.count("raft_peer_lag_entries{") == 2


GARBAGE = {
    "noise": b"\x00\x01\x02" * 1000,
    "two_gibibytes": b"\x7f\xff\xff\xff" + b"x" * 100,
    "negative_length": b"\xff\xff\xff\xff" + b"x" * 100,
    "half_a_frame": struct.pack(">ihhih", 1000, 0, 7, 1, -1),
    "unknown_request": struct.pack(">ihhih", 10, 999, 0, 1, -1),
    "old_version": struct.pack(">ihhih", 10, 1, 0, 1, -1),
    "empty_produce": struct.pack(">ihhih", 10, 0, 7, 1, -1),
    "http": b"GET / HTTP/1.1\r\n\r\n",
}


def test_garbage_input_does_not_disturb_the_cluster(cluster: LocalCluster) -> None:
    leader = cluster.leader()
    for name, garbage in GARBAGE.items():
        for address in (leader.kafka, leader.peer, leader.admin):
            host, _, port = address.rpartition(":")
            with socket.create_connection((host, int(port)), timeout=scaled(5)) as connection:
                connection.sendall(garbage)
                connection.settimeout(0.3)
                with contextlib.suppress(TimeoutError, ConnectionError):
                    connection.recv(1 << 16)
        assert leader.ask("PUT", "/kv/after", b"1")[0] == 200, name
        assert cluster.leader() is leader, name
        assert all(node.running for node in cluster.nodes.values()), name


def test_unknown_api_versions_are_answered_in_the_oldest_layout(cluster: LocalCluster) -> None:
    host, _, port = cluster.leader().kafka.rpartition(":")
    with socket.create_connection((host, int(port)), timeout=scaled(5)) as connection:
        connection.sendall(struct.pack(">ihhih", 11, 18, 4, 77, -1) + b"\0")
        answer = connection.recv(1 << 16)
    assert struct.unpack_from(">ih", answer, 4) == (77, 35)


def request(key: int, version: int, body: bytes) -> bytes:
    """Return a Kafka request as it goes over the wire."""
    return struct.pack(">ihhih", 10 + len(body), key, version, 1, -1) + body


def test_a_client_that_does_not_read_gets_backpressure(cluster: LocalCluster) -> None:
    make_topic(cluster)
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "linger.ms": 5})
    for _ in range(80):
        producer.produce("t", b"x" * 100_000, partition=0)
    assert producer.flush(scaled(60)) == 0
    leader = cluster.leader()
    before_mib = leader.resident_mib()
    topic = struct.pack(">i", 1) + b"\0\1t" + struct.pack(">iiqi", 1, 0, 0, 50 << 20)
    fetch = request(1, 4, struct.pack(">iiiib", -1, 0, 1, 50 << 20, 0) + topic)
    host, _, port = leader.kafka.rpartition(":")
    with socket.create_connection((host, int(port)), timeout=scaled(5)) as slow:
        slow.sendall(fetch * 30)  # 240 MB, were all of them answered

        def held() -> bool:
            text = leader.ask("GET", "/metrics")[1].decode()
            is_held = re.findall(r"^raftlog_held_connections\{[^}]*\} (\S+)$", text, re.M) == ["1"]
            return (
                is_held
                and float(re.findall(r"^raftlog_unread_bytes\{[^}]*\} (\S+)$", text, re.M)[0]) > 1 << 20
            )

        wait_for("it to be held", held)
        shown = dict(
            re.findall(r"^raftlog_(\w+)\{[^}]*\} (\S+)$", leader.ask("GET", "/metrics")[1].decode(), re.M)
        )
        assert {"connections_max", "unread_bytes_max", "arriving_bytes", "arriving_bytes_max"} <= shown.keys()
        assert leader.resident_mib() - before_mib < 100, "held for one client"
        assert len(read_all(cluster, 1)) >= 1, "others are served"
        for _ in range(30):  # and it is served too, once it reads
            left = int.from_bytes(slow.recv(4, socket.MSG_WAITALL), "big")
            while left:
                left -= len(slow.recv(min(left, 1 << 20)))
    wait_for("it to be forgotten", lambda: not held())
