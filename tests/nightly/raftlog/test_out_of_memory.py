"""A node that runs out of memory stops at most itself, logs why, and matches the others after a restart."""

from __future__ import annotations

import contextlib
import re
import resource
from collections.abc import Iterator
from pathlib import Path

import pytest
from hostile_clients import produce
from kafka_requests import ask, connect, errors, receive
from message_log import Writer, assert_nothing_lost, make_topic, planted

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.systems.kafka.wire import record_batch
from raftlog.errors import OutOfMemory
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, wait_for

pytestmark = pytest.mark.slow

FAILING = """
import pathlib
from raftlog.kafka import produce_fetch, sliced_codec
from raftlog.node.peers import FrameReader
from raftlog.snapshot.files import SnapshotFolder
from raftlog.store import partition, partition_file
from raftlog.store.state_machine import StateMachine
from raftlog.wal.wal import Wal

def fail_once(owner, name):
    original, trigger = getattr(owner, name), pathlib.Path(__file__).with_name(name)
    def failing(*arguments):
        result = original(*arguments)
        if trigger.exists():
            trigger.unlink()
            raise MemoryError
        return result
    setattr(owner, name, failing)

for place in (
    (partition.Partition, "append"), (partition_file, "crc32"), (StateMachine, "state"), (SnapshotFolder, "save"),
    (Wal, "write"), (FrameReader, "feed"), (sliced_codec.SlicedReader, "_next"), (produce_fetch, "read_fetch"),
    (produce_fetch, "write_fetch"),
):
    fail_once(*place)
from raftlog.node import log_writer
log_writer._SLOW_S = -1  # so that the log is written by its thread
"""
"""Each of these raises MemoryError once, after its work, if the node's directory has a file of its name."""


@pytest.fixture(scope="module")
def written(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[LocalCluster, Writer]]:
    with LocalCluster(tmp_path_factory.mktemp("memory"), profile="default") as cluster:
        for node in cluster.nodes.values():
            node.environment = planted(node.folder, FAILING)
        make_topic(cluster.start())
        writer = Writer(cluster, idempotent=True)
        writer.write(10)
        yield cluster, writer


def assert_it_alone_stops_and_recovers(
    cluster: LocalCluster, writer: Writer, victim: NodeProcess, since: int
) -> None:
    assert victim.process is not None
    assert victim.process.wait(scaled(30)) == OutOfMemory.exit_code, victim.log()[since:]
    assert "out of memory\nhint: give this node more memory" in victim.log()[since:]
    writer.write(10)
    assert sum(node.running for node in cluster.nodes.values()) == 2
    victim.start()
    assert_nothing_lost(cluster, writer)
    assert not writer.failed


@pytest.mark.parametrize("where", ["append", "crc32", "write", "feed", "state", "save"])
def test_a_leader_without_memory_for_its_own_work_stops(
    written: tuple[LocalCluster, Writer], where: str
) -> None:
    cluster, writer = written
    victim = cluster.leader()
    since = len(victim.log())
    (victim.folder / where).touch()
    writer.write(10)
    with contextlib.suppress(OSError):
        victim.ask("POST", "/snapshot")
    assert_it_alone_stops_and_recovers(cluster, writer, victim, since)


@pytest.mark.parametrize(
    ("where", "api"), [("_next", "list_groups"), ("read_fetch", "fetch"), ("write_fetch", "fetch")]
)
def test_a_request_without_memory_costs_its_connection_and_no_node(
    written: tuple[LocalCluster, Writer], where: str, api: str
) -> None:
    cluster, _ = written
    victim = cluster.leader()

    def is_mine() -> bool:
        """Whether this request hit the failure. The writer's metadata requests may hit it first."""
        (victim.folder / where).touch()
        try:
            with connect(victim.kafka) as connection:
                ask(connection, api, topic="t")
        except ConnectionError:
            return True
        return False

    since = len(victim.log())
    wait_for("the connection to be closed", is_mine)
    assert "out of memory while handling a request" in victim.log()[since:]
    with connect(victim.kafka) as connection:
        assert not errors(ask(connection, api, topic="t"))


def test_a_follower_at_a_real_limit_stops_alone(written: tuple[LocalCluster, Writer]) -> None:
    cluster, writer = written
    make_topic(cluster, "large")
    leader, victim = cluster.leader(), cluster.followers()[0]
    assert victim.process is not None
    since, status = len(victim.log()), Path(f"/proc/{victim.process.pid}/status").read_text()
    limit = (int(re.findall(r"VmSize:\s+(\d+)", status)[0]) << 10) + (4 << 20)
    resource.prlimit(victim.process.pid, resource.RLIMIT_AS, (limit, limit))
    sent = produce([(b"large", 0)], record_batch(bytes(8_000_000), 1))
    with connect(leader.kafka) as connection:
        for _ in range(30):  # the allocator has reserves, and the log keeps its last entries in memory
            if victim.running:
                connection.sendall(sent)
                assert not errors(receive(connection, sent))
    assert_it_alone_stops_and_recovers(cluster, writer, victim, since)
