"""A request's memory is freed once it is answered or its client disconnects, and reference cycles soon after."""

from __future__ import annotations

import platform
import socket
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest
from hostile_clients import produce
from kafka_requests import ask, connect, errors, found, receive, request
from message_log import planted
from skips import cannot_mark

from outlast._internal.systems.kafka.wire import record_batch
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, wait_for

MIB = 1 << 20
REQUESTS = 100
NO_COLLECTOR = "import gc; gc.disable(); gc.collect = lambda: 0"
OFTEN = "from raftlog import memory; memory.EVERY_S = 0.1"
A_CYCLE = """
import sys, weakref
from raftlog import memory
from raftlog.kafka.server import ClientConnection
memory.EVERY_S, made = 0.1, ClientConnection.connection_made
def made_with_a_cycle(self, transport):
    self.itself = self
    weakref.finalize(self, print, "a cycle is freed", file=sys.stderr, flush=True)
    made(self, transport)
ClientConnection.connection_made = made_with_a_cycle
"""


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    settings = "[groups]\ninitial_delay_ms = 60000"
    with LocalCluster(tmp_path, 1, settings=settings, environment=planted(tmp_path, NO_COLLECTOR)) as cluster:
        yield cluster.start().leader()


def test_a_produce_that_is_refused_at_once_is_freed(node: NodeProcess) -> None:
    sent, before = produce([(b"nowhere", 0)], record_batch(bytes(MIB), 1)), node.resident_mib()
    with connect(node.kafka) as connection:
        for _ in range(REQUESTS):
            connection.sendall(sent)
            assert errors(receive(connection, sent)) == {"UNKNOWN_TOPIC_OR_PARTITION"}
    assert node.resident_mib() - before < REQUESTS / 4


def is_listed(connection: socket.socket, group: str) -> bool:
    return group in found(ask(connection, "list_groups"), "group_id")


def test_a_request_whose_client_hangs_up_is_freed(node: NodeProcess) -> None:
    minute, before = timedelta(minutes=1), node.resident_mib()
    with connect(node.kafka) as watcher:
        wait_for(
            "the coordinator",
            lambda: errors(ask(watcher, "heartbeat", group_id="g")) == {"UNKNOWN_MEMBER_ID"},
        )
        for group in map(str, range(REQUESTS)):
            join = request(
                "join_group",
                3,
                group_id=group,
                protocol_type="consumer",
                name="range",
                session_timeout=minute,
                rebalance_timeout=minute,
            )
            padded = join[4:] + bytes(MIB)
            with connect(node.kafka) as connection:
                connection.sendall(len(padded).to_bytes(4) + padded)
                wait_for("its wait", partial(is_listed, watcher, group), pause_s=0.001)
    assert node.resident_mib() - before < REQUESTS / 4


def test_cycles_are_collected_however_few_they_are(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1, environment=planted(tmp_path, A_CYCLE)) as cluster:
        node = cluster.start().leader()
        connect(node.kafka).close()
        wait_for("the collector", lambda: "a cycle is freed" in node.log())


@cannot_mark(platform.libc_ver()[0] != "glibc", "only glibc is asked to give memory back")
def test_a_node_shrinks_again_after_a_burst(tmp_path: Path) -> None:
    unfinished, clients = MIB.to_bytes(4) + bytes(MIB // 10), 500
    with LocalCluster(tmp_path, 1, environment=planted(tmp_path, OFTEN)) as cluster, ExitStack() as stack:
        node = cluster.start().leader()
        before = node.resident_mib()
        connections = [stack.enter_context(connect(node.kafka)) for _ in range(clients)]
        for connection in connections:
            connection.sendall(unfinished)
        wait_for("the burst", lambda: node.resident_mib() - before > 45)
        for connection in set(connections) - set(connections[::-25]):  # those that stay pin the heap's top
            connection.close()
        wait_for("its memory to be given back", lambda: node.resident_mib() - before < 20)
