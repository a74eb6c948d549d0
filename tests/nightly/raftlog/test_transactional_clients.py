"""librdkafka's transactions on real processes, and the requests that no sound client sends."""

from __future__ import annotations

import contextlib
import json
import signal
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition
from kafka_requests import ask, connect, errors, found, receive, request
from message_log import QUICK_SNAPSHOTS, Writer, begun, make_topic, settings, transfer
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.systems.kafka.wire import record_batch
from raftlog.peer_protocol import FrameKind, frame
from raftlog.store.transaction_index import marker
from raftlog.testing.local_cluster import LocalCluster

MINUTE = timedelta(minutes=1)


@pytest.fixture(scope="module")
def alone(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("transactions"), 1).start() as local:
        local.leader()
        yield local


def consumer_of(cluster: LocalCluster, group: str) -> Consumer:
    own = {
        "group.id": group,
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "fetch.wait.max.ms": 20,
    }
    return Consumer(settings(cluster) | own)


def visible(cluster: LocalCluster, topic: str) -> list[bytes | None]:
    """Return what a read_committed consumer sees before it has to wait."""
    with contextlib.closing(consumer_of(cluster, "reader")) as consumer:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        values = []
        while (message := consumer.poll(scaled(30))) is not None and message.error() is None:
            values.append(message.value())
        assert message is not None, "the end was never reached"
        return values


def test_a_zombie_is_fenced_and_consumers_wait_for_open_transactions(alone: LocalCluster) -> None:
    make_topic(alone, "fenced")
    zombie = begun(alone, "fenced", "zombie")
    begun(alone, "fenced", "other", name="other").commit_transaction(scaled(30))
    assert visible(alone, "fenced") == []
    with connect(alone.leader().kafka) as connection:
        ends = [
            ask(connection, "list_offsets", name="fenced", timestamp=-1, isolation_level=level, replica_id=-1)
            for level in (0, 1)
        ]
    assert found(tuple(ends), "offset") == [3, 0]
    begun(alone, "fenced", "successor").commit_transaction(scaled(30))
    with pytest.raises(KafkaException, match="fenced"):
        zombie.commit_transaction(scaled(30))
    assert visible(alone, "fenced") == [b"other", b"successor"]


def test_an_abandoned_transaction_times_out(alone: LocalCluster) -> None:
    make_topic(alone, "late")
    with connect(alone.leader().kafka) as connection:
        assert errors(
            ask(connection, "init_producer_id", transactional_id="late", transaction_timeout=60 * MINUTE)
        ) == {"INVALID_TRANSACTION_TIMEOUT"}
        who = started(connection, "late", timedelta(milliseconds=1))
        add(connection, who, "late")
        until(
            lambda: b'raftlog_open_transactions{node_id="1"} 0' in alone.leader().ask("GET", "/metrics")[1],
            "the abort",
        )
        assert errors(ask(connection, "end_txn", **who, committed=True)) == {"PRODUCER_FENCED"}


def started(connection: Any, name: str, timeout: timedelta = MINUTE) -> dict[str, Any]:
    given = ask(connection, "init_producer_id", transactional_id=name, transaction_timeout=timeout)
    return {
        "transactional_id": name,
        "producer_id": given.producer_id,
        "producer_epoch": given.producer_epoch,
    }


def add(connection: Any, who: dict[str, Any], topic: str) -> None:
    own = {f"v3_and_below_{key}": value for key, value in who.items()}
    assert not errors(ask(connection, "add_partitions_to_txn", **own, name=topic, partitions=(0,)))


def test_a_delayed_commit_does_not_commit_the_next_transaction(alone: LocalCluster) -> None:
    make_topic(alone, "delayed")
    address = alone.leader().kafka
    with connect(address) as abandoned:
        who = started(abandoned, "delayed")
        add(abandoned, who, "delayed")
        with connect(address) as present:
            assert not errors(ask(present, "end_txn", **who, committed=True))
            add(present, who, "delayed")
            with pytest.raises(ConnectionError):
                ask(abandoned, "end_txn", **who, committed=True)
            assert not errors(ask(present, "end_txn", **who, committed=False))


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("moving"), profile="default").start() as local:
        make_topic(local)
        yield local


def is_open(cluster: LocalCluster) -> bool:
    leader = cluster.leader()
    cluster.wait_equal()
    return (
        f'raftlog_open_transactions{{node_id="{leader.id}"}} 1'.encode() in leader.ask("GET", "/metrics")[1]
    )


def test_a_node_that_has_just_led_still_ends_the_transaction(three: LocalCluster) -> None:
    former, (successor, bystander) = three.leader(), three.followers()
    with connect(former.kafka) as connection, connect(bystander.kafka) as elsewhere:
        who = started(connection, "handed-over")
        add(connection, who, "t")
        assert errors(ask(elsewhere, "end_txn", **who, committed=False)) == {"NOT_COORDINATOR"}
        transfer(three, successor)
        assert not errors(ask(connection, "end_txn", **who, committed=True))
    assert not is_open(three)
    with connect(successor.kafka) as connection:
        assert errors(ask(connection, "end_txn", **who, committed=False)) == {"INVALID_TXN_STATE"}


@pytest.mark.parametrize("arrives_at", ["the former leader", "the new leader"])
def test_a_commit_delayed_across_a_leader_change_does_not_commit_the_next_transaction(
    three: LocalCluster, arrives_at: str
) -> None:
    former, successor = three.leader(), three.followers()[0]
    target = former if arrives_at == "the former leader" else successor
    with connect(target.kafka) as abandoned, connect(former.kafka) as present:
        ask(abandoned, "api_versions")
        who = started(present, arrives_at)
        add(present, who, "t")
        assert not errors(ask(present, "end_txn", **who, committed=True))
        add(present, who, "t")
        transfer(three, successor)
        three.wait_equal()
        with pytest.raises(ConnectionError):
            ask(abandoned, "end_txn", **who, committed=True)
    assert is_open(three)
    with connect(successor.kafka) as connection:
        assert not errors(ask(connection, "end_txn", **who, committed=False))


def test_a_leader_that_shuts_down_answers_a_commit_first(three: LocalCluster) -> None:
    leader, followers = three.leader(), three.followers()
    with connect(leader.kafka) as connection:
        who = started(connection, "drained")
        add(connection, who, "t")
        sent = request("end_txn", **who, committed=True)
        for follower in followers:  # so that the commit is still waiting when the shutdown begins
            follower.send_signal(signal.SIGSTOP)
        leader.send_signal(signal.SIGTERM)
        leader.status()
        connection.sendall(sent)
        for follower in followers:
            follower.send_signal(signal.SIGCONT)
        assert not errors(receive(connection, sent))
    leader.stop()
    assert not is_open(three.start())


def test_no_dead_leader_is_named_as_the_coordinator(three: LocalCluster) -> None:
    dead = three.leader()
    with connect(three.followers()[0].kafka) as connection:
        dead.kill()
        named = ask(connection, "find_coordinator", key="g").node_id
    assert named == three.leader().id != dead.id
    three.start().wait_equal()


def test_a_new_coordinator_answers_a_waiting_lookup_before_it_hangs_up(three: LocalCluster) -> None:
    dead = three.leader()
    with contextlib.ExitStack() as stack:
        pooled = {node.id: stack.enter_context(connect(node.kafka)) for node in three.followers()}
        for connection in pooled.values():
            ask(connection, "api_versions")
        with connect(dead.kafka) as connection:
            who = started(connection, "inherited")
            add(connection, who, "t")
        dead.kill()
        sent = request("find_coordinator", key="inherited", key_type=1)
        for connection in pooled.values():
            connection.sendall(sent)
        leader = three.leader()
        answers = {node: receive(connection, sent) for node, connection in pooled.items()}
        assert errors(answers.pop(leader.id)) == {"COORDINATOR_NOT_AVAILABLE"}
        assert [answer.node_id for answer in answers.values()] == [leader.id]
        assert pooled[leader.id].recv(1) == b""
    with connect(leader.kafka) as connection:
        assert not errors(ask(connection, "end_txn", **who, committed=True))
    three.start().wait_equal()


def test_clients_can_forge_neither_markers_nor_transactions(alone: LocalCluster) -> None:
    make_topic(alone, "forged")
    with connect(alone.leader().kafka) as connection:
        for name, records, error in (
            (None, marker(1, 0, 1, commit=True), "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"),
            ("forger", marker(1, 0, 1, commit=True), "INVALID_RECORD"),
            ("forger", record_batch(b"x", 1), "INVALID_RECORD"),
        ):
            answer = ask(
                connection,
                "produce",
                transactional_id=name,
                name="forged",
                acks=-1,
                timeout=MINUTE,
                records=records,
            )
            assert errors(answer) == {error}


def test_an_earlier_version_that_would_ignore_transactions_is_refused(alone: LocalCluster) -> None:
    hello = {"cluster": "local", "node": 9, "store": "s", "format": 1, "names_stores": True}
    with connect(alone.leader().peer) as earlier, connect(alone.leader().kafka) as connection:
        started(connection, "kept", MINUTE)
        earlier.sendall(frame(FrameKind.HELLO, json.dumps(hello).encode()))
        assert b"node 9 supports command version 1, but" in earlier.recv(1 << 10)


@pytest.mark.slow
def test_an_open_transaction_survives_a_snapshot_a_restart_and_a_new_leader(tmp_path: Path) -> None:
    with LocalCluster(
        tmp_path, profile="default", settings=f"{QUICK_SNAPSHOTS}\nkeep_entries_max = 0"
    ).start() as cluster:
        make_topic(cluster)
        make_topic(cluster, "filler")
        away = cluster.followers()[0]
        away.kill()
        begun(cluster, "t", "aborted").abort_transaction(scaled(30))
        producer = begun(cluster, "t", "before")
        with contextlib.closing(consumer_of(cluster, "g")) as consumer:
            producer.send_offsets_to_transaction(
                [TopicPartition("t", 0, 7)], consumer.consumer_group_metadata()
            )
        Writer(cluster, "filler").write(300)
        assert cluster.leader().ask("POST", "/snapshot")[0] == 200
        away.start()
        cluster.wait_equal()
        assert "installed the snapshot" in away.log()
        for node in cluster.nodes.values():
            node.kill()
        cluster.start()
        transfer(cluster, away)
        assert visible(cluster, "t") == []
        offset = {"group_id": "g", "name": "t", "partition_indexes": (0,)}
        with connect(away.kafka) as connection:
            assert errors(ask(connection, "offset_fetch", **offset, require_stable=True)) == {
                "UNSTABLE_OFFSET_COMMIT"
            }
            assert found(ask(connection, "offset_fetch", **offset), "committed_offset") == [-1]
        away.kill()
        producer.produce("t", "after", partition=0)
        producer.commit_transaction(scaled(60))
        assert visible(cluster, "t") == [b"before", b"after"]
        with connect(cluster.leader().kafka) as connection:
            assert found(
                ask(connection, "offset_fetch", **offset, require_stable=True), "committed_offset"
            ) == [7]
        away.start()
        cluster.wait_equal()
