"""The cases of ``bench raftlog`` that show what idle clients cost the busy ones."""

from __future__ import annotations

import contextlib
import resource
import socket
import struct
from collections.abc import Iterator
from pathlib import Path

import uvloop

from benchmarks.case import Case
from benchmarks.raftlog_clients import RaftlogLoad, run_load
from benchmarks.raftlog_real_client import make_topic, raftlog_cluster
from raftlog.config import split_address
from raftlog.testing.local_cluster import NodeProcess

FETCHES, TOPICS, PARTITIONS = 50, 3, 199
CONNECTIONS = 10_000
API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 0, 0)


def idle_clients(folder: Path) -> list[Case]:
    """Measure one producer's rate while fetches wait on 597 other partitions, and with 10,000 idle connections."""
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with raftlog_cluster(folder, settings=f"[kafka]\nconnections_max = {CONNECTIONS + 100}") as cluster:
        for topic in range(TOPICS):
            make_topic(cluster, f"idle{topic}", PARTITIONS)
        leader = cluster.leader()
        alone = _rate(leader)
        with _connections(leader, FETCHES, _waiting_fetch()):
            beside_fetches = _rate(leader)
        before_mib = leader.resident_mib()
        with _connections(leader, CONNECTIONS):
            grown_mib = leader.resident_mib() - before_mib
            beside_connections = _rate(leader)
    return [
        Case("beside-idle-fetches", beside_fetches, "msg/s", alone, "without idle clients"),
        Case("beside-10k-connections", beside_connections, "msg/s", alone, "without idle clients"),
        Case("memory-10k-connections", grown_mib, "MiB"),
    ]


def _rate(leader: NodeProcess) -> float:
    return uvloop.run(run_load(RaftlogLoad, leader.kafka, 1, 1, 4.0))[0]


@contextlib.contextmanager
def _connections(node: NodeProcess, count: int, request: bytes = b"") -> Iterator[None]:
    """Hold connections open. Each gets one response, and then sends ``request``."""
    with contextlib.ExitStack() as stack:
        for _ in range(count):
            connection = stack.enter_context(socket.create_connection(split_address(node.kafka), 10))
            connection.sendall(API_VERSIONS + request)
            if not connection.recv(1 << 16):
                raise ConnectionError("the node closed the connection")
        yield


def _waiting_fetch() -> bytes:
    """Return a Fetch of version 4 that waits a minute for the first record of any idle partition."""
    partitions = b"".join(struct.pack(">iqi", number, 0, 1 << 20) for number in range(PARTITIONS))
    topics = b"".join(
        struct.pack(">h5si", 5, b"idle%d" % topic, PARTITIONS) + partitions for topic in range(TOPICS)
    )
    request = struct.pack(">hhihiiiibi", 1, 4, 1, 0, -1, 60_000, 1, 1 << 20, 0, TOPICS) + topics
    return len(request).to_bytes(4, "big") + request
