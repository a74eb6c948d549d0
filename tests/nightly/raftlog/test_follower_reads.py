"""Consumers read from the member in their rack, no staler than configured; leader epochs are Raft's terms."""

from __future__ import annotations

import contextlib
import re
import signal
from collections.abc import Iterator
from datetime import timedelta
from socket import socket
from typing import Any

import pytest
from confluent_kafka import Consumer, TopicPartition
from kafka_requests import ask, connect, errors, found
from message_log import make_topic
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.systems.kafka.wire import record_batch
from raftlog.testing.local_cluster import LocalCluster, NodeProcess

LEADER, BOUNDED, LINEARIZABLE = 1, 2, 3


@pytest.fixture(scope="module")
def racks(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("racks"), profile="default", settings="[kafka]") as local:
        for node in local.nodes.values():
            path = node.folder / "node.toml"
            serves = f"follower_fetch = true\nfetch_staleness_ms = {0 if node.id == LINEARIZABLE else 60_000}"
            path.write_text(
                f'rack = "rack-{node.id}"\n{path.read_text()}{"" if node.id == LEADER else serves}'
            )
        make_topic(local.start())
        yield local


def lead(cluster: LocalCluster, number: int) -> NodeProcess:
    def leads() -> bool:
        cluster.leader().ask("POST", f"/transfer/{number}")
        return cluster.leader().id == number

    until(leads, f"node {number} to lead")
    cluster.wait_equal()
    return cluster.nodes[number]


def produce(connection: socket) -> int:
    """Append a record; return the partition's end."""
    answer = ask(
        connection, "produce", name="t", acks=-1, timeout=timedelta(minutes=1), records=record_batch(b"x", 1)
    )
    assert not errors(answer)
    return int(found(answer, "base_offset")[0]) + 1


def fetch(connection: socket, offset: int, rack: str = "") -> Any:
    return ask(connection, "fetch", topic="t", fetch_offset=offset, rack_id=rack).responses[0].partitions[0]


def sent_bytes(node: NodeProcess) -> int:
    return int(re.findall(rb"raftlog_fetched_bytes_total{.*} (\d+)", node.ask("GET", "/metrics")[1])[0])


def test_real_consumer_reads_in_its_own_rack(racks: LocalCluster) -> None:
    leader, near = lead(racks, LEADER), racks.nodes[BOUNDED]
    consumer = Consumer(
        {"bootstrap.servers": leader.kafka, "group.id": "g", "client.rack": f"rack-{BOUNDED}"}
    )
    with connect(leader.kafka) as connection, contextlib.closing(consumer):
        assert found(ask(connection, "metadata", name="t"), "rack") == ["rack-1", "rack-2", "rack-3"]
        consumer.assign([TopicPartition("t", 0, produce(connection))])
        before = sent_bytes(near)

        def is_served_nearby() -> bool:
            end, record = produce(connection), consumer.poll(scaled(20))
            assert record is not None and record.offset() == end - 1
            return sent_bytes(near) > before

        until(is_served_nearby, "the follower to serve the consumer")


def test_consumers_are_not_redirected_to_an_unresponsive_member(racks: LocalCluster) -> None:
    with connect(lead(racks, BOUNDED).kafka) as connection:
        until(lambda: fetch(connection, 0, "rack-3").preferred_read_replica == 3, "a redirect")
        assert {fetch(connection, 0, f"rack-{number}").preferred_read_replica for number in (1, 2, 9)} == {-1}
        racks.nodes[3].send_signal(signal.SIGSTOP)
        try:
            until(lambda: fetch(connection, 0, "rack-3").preferred_read_replica == -1, "no more redirects")
        finally:
            racks.nodes[3].send_signal(signal.SIGCONT)


@pytest.mark.parametrize("number", [BOUNDED, LINEARIZABLE])
def test_follower_catches_up_before_it_answers(number: int, racks: LocalCluster) -> None:
    """A follower learns of a commit only with the next heartbeat, so it lags right after nearly every ack."""
    with connect(lead(racks, LEADER).kafka) as leader, connect(racks.nodes[number].kafka) as follower:
        for _ in range(10):
            end = produce(leader)
            answer = fetch(follower, end if number == BOUNDED else 0)
            assert (errors(answer), answer.high_watermark) == (set(), end)
        assert errors(fetch(follower, end + 1)) == {"OFFSET_OUT_OF_RANGE"}


def test_follower_that_cannot_reach_the_leader_refuses(racks: LocalCluster) -> None:
    others = (lead(racks, LEADER), racks.nodes[BOUNDED])
    try:
        for node in others:
            node.send_signal(signal.SIGSTOP)
        with connect(racks.nodes[LINEARIZABLE].kafka) as follower:
            assert errors(fetch(follower, 0)) == {"NOT_LEADER_OR_FOLLOWER"}
    finally:
        for node in others:
            node.send_signal(signal.SIGCONT)


def test_each_epoch_ends_where_the_next_leaders_records_begin(racks: LocalCluster) -> None:
    ends = {}
    for number in racks.nodes:
        with connect(lead(racks, number).kafka) as connection:
            (epoch,) = found(ask(connection, "metadata", name="t"), "leader_epoch")
            ends[epoch] = produce(connection)
    assert len(ends) == 3
    with connect(racks.leader().kafka) as connection:
        for asked, end in {**ends, epoch + 1: -1}.items():
            answer = ask(connection, "offset_for_leader_epoch", topic="t", leader_epoch=asked)
            assert found(answer, "end_offset") == [end]
        for current, error in ((epoch - 1, "FENCED_LEADER_EPOCH"), (epoch + 1, "UNKNOWN_LEADER_EPOCH")):
            assert errors(
                ask(connection, "offset_for_leader_epoch", topic="t", current_leader_epoch=current)
            ) == {error}


def test_dead_member_is_not_offered_to_clients(racks: LocalCluster) -> None:
    with connect(lead(racks, LEADER).kafka) as connection:
        racks.nodes[3].kill()
        try:
            until(
                lambda: found(ask(connection, "metadata", name="t"), "node_id") == [1, 2], "it to be left out"
            )
            assert found(ask(connection, "metadata", name="t"), "offline_replicas") == [(3,)]
        finally:
            racks.start()
