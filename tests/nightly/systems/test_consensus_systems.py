"""raftlog and etcd from the command line: up, status, switchover, Kafka clients on this machine, and down."""

from __future__ import annotations

import subprocess
from shutil import which

import pytest
from program import outlast
from waiting import until

from outlast._internal.base.timeout_scaling import scaled

MESSAGES = [b"message %d" % number for number in range(50)]


def through_a_client_of_the_machine(ports: set[int]) -> list[bytes]:
    """Produce and consume with librdkafka through one published port, after it has discovered the others."""
    from confluent_kafka import Consumer, Producer, TopicPartition

    failed: list[object] = []
    bootstrap = f"127.0.0.1:{min(ports)}"
    producer = Producer({"bootstrap.servers": bootstrap, "acks": "all"})

    def told() -> set[int]:
        return {
            broker.port for broker in producer.list_topics("machine", timeout=scaled(20)).brokers.values()
        }

    until(lambda: told() == ports, "metadata that names every member")
    for message in MESSAGES:
        producer.produce(
            "machine", message, partition=0, on_delivery=lambda e, _: failed.append(e) if e else None
        )
    assert producer.flush(30) == 0
    assert not failed
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "none", "enable.auto.commit": False})
    consumer.assign([TopicPartition("machine", 0, 0)])
    found: list[bytes] = []
    while len(found) < len(MESSAGES):
        batch = consumer.consume(len(MESSAGES), timeout=scaled(20))
        assert batch, found
        found += [value for one in batch if one.error() is None and (value := one.value()) is not None]
    consumer.close()
    return found


def the_machine_reaches_every_member(ports: set[int]) -> None:
    """A client that is given any published port discovers the others, finds the leader and gets its messages."""
    assert through_a_client_of_the_machine(ports) == MESSAGES
    if which("kcat"):
        words = [
            "kcat",
            "-b",
            f"127.0.0.1:{max(ports)}",
            "-C",
            "-t",
            "machine",
            "-p",
            "0",
            "-o",
            "beginning",
            "-e",
            "-q",
        ]
        heard = subprocess.run(words, capture_output=True, check=True, timeout=scaled(60)).stdout
        assert heard.splitlines()[: len(MESSAGES)] == MESSAGES


either = pytest.mark.parametrize("system", ["raftlog", "etcd"])


@either
def test_members_start_switch_over_and_leave_no_residue(system: str) -> None:
    up = outlast("up", system, "--json")
    assert up.code == 0, up.err
    assert [node["role"] for node in up.json["nodes"]].count("primary") == 1
    try:
        shown = outlast("status", "--json").json
        assert shown["ready"]
        assert {node["timeline"] for node in shown["nodes"]} == {shown["nodes"][0]["timeline"]}
        if system == "raftlog":
            the_machine_reaches_every_member({node["published_port"] for node in shown["nodes"]})
        moved = outlast("switchover", "--json")
        assert moved.code == 0, moved.err
        assert moved.json["primary"] != shown["primary"]
        refused = outlast("psql", "-c", "select 1")
        assert refused.code == 64
        assert "no PostgreSQL" in refused.err
    finally:
        down = outlast("down", "--json")
    assert down.json["residue"] == []
