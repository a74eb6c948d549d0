"""A waiting fetch is woken by changes to its own partitions, long before its timeout."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from socket import socket
from typing import Any

import pytest
from kafka_requests import ask, connect, errors, found, receive, request
from message_log import begun, make_topic
from waiting import until

from outlast._internal.systems.kafka.wire import record_batch
from raftlog.testing.local_cluster import LocalCluster

MINUTE = timedelta(minutes=1)


@pytest.fixture(scope="module")
def single(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path_factory.mktemp("single"), 1).start() as local:
        yield local


@contextmanager
def waiting_fetch(cluster: LocalCluster, topic: str, **more: Any) -> Iterator[tuple[socket, list[Any]]]:
    """Yield a second connection while a fetch waits on a new topic, and a list that later holds its response."""
    make_topic(cluster, topic)
    node = cluster.leader()

    def fetches() -> str:
        return str(re.findall(r"^raftlog_fetches_total.*", node.ask("GET", "/metrics")[1].decode(), re.M))

    sizes = {"min_bytes": 1, "max_bytes": 1 << 20, "partition_max_bytes": 1 << 20}
    sent, before = request("fetch", topic=topic, max_wait=MINUTE, **sizes, **more), fetches()
    responses: list[Any] = []
    with connect(node.kafka) as waiting, connect(node.kafka) as other:
        waiting.sendall(sent)
        until(lambda: fetches() != before, "the fetch to arrive")
        yield other, responses
        waiting.settimeout(MINUTE.total_seconds() / 2)
        responses.append(receive(waiting, sent))


@pytest.mark.parametrize("version", [3, 5, 8])
def test_a_record_wakes_a_waiting_fetch(single: LocalCluster, version: int) -> None:
    make_topic(single, "elsewhere")
    with waiting_fetch(single, f"t{version}") as (other, responses):
        for topic in ("elsewhere", f"t{version}"):
            batch = record_batch(topic.encode(), 1)
            produced = ask(other, "produce", version, name=topic, acks=-1, timeout=MINUTE, records=batch)
            assert not errors(produced)
        assert found(produced, "base_offset") == [0]
    [records] = found(responses[0], "records")
    assert f"t{version}".encode() in records


def test_deleting_records_wakes_a_waiting_fetch(single: LocalCluster) -> None:
    """The fetch waits at an open transaction, the only case in which it has not yet seen the deleted records."""
    make_topic(single, "trimmed")
    producer = begun(single, "trimmed", "undecided")
    with waiting_fetch(single, "trimmed", isolation_level=1) as (other, responses):
        assert not errors(ask(other, "delete_records", name="trimmed", offset=-1))
    assert errors(responses[0]) == {"OFFSET_OUT_OF_RANGE"}
    producer.abort_transaction()


def test_deleting_the_topic_wakes_a_waiting_fetch(single: LocalCluster) -> None:
    with waiting_fetch(single, "doomed") as (other, responses):
        assert not errors(ask(other, "delete_topics", topic_names=("doomed",), timeout=MINUTE))
    assert errors(responses[0]) == {"UNKNOWN_TOPIC_OR_PARTITION"}
