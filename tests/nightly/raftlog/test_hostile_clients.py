"""Heartbeats are on time whatever clients do: three real nodes with 10,000 partitions, and no election."""

from __future__ import annotations

import asyncio
import contextlib
import re
import resource
from collections.abc import Callable, Iterator

import pytest
from hostile_clients import Attack, bomb, fetch, framed, list_offsets, metadata, produce, repeated
from kafka_requests import ask, connect, errors, receive
from loop_watch import ELECTION_S, WATCH, longest_stall_s
from message_log import make_topic, planted

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.systems.kafka.wire import record_batch
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, wait_for

pytestmark = pytest.mark.slow

ALL = [(b"t%d" % topic, number) for topic in range(40) for number in range(250)]
SMALL, LARGE, BOMB, WRITTEN = ALL[:4]
TINY = record_batch(b"x", 1)

ATTACKS: dict[str, Callable[[], Attack]] = {
    "metadata of all partitions": lambda: Attack(metadata()),
    "metadata of millions of names": lambda: Attack(metadata(4_000_000), 1),
    "a list that claims two billion elements": lambda: Attack(framed(3, 1, b"\x7f\xff\xff\xff")),
    "requests that are refused": lambda: Attack(framed(3, 0, bytes(4))),
    "offsets of all partitions": lambda: Attack(list_offsets(ALL)),
    "offsets by time in a compression bomb": lambda: Attack(list_offsets([BOMB], 1), 3),
    "fetches of all partitions": lambda: Attack(fetch(ALL, 1 << 20), 20),
    "fetches of one partition 10,000 times": lambda: Attack(fetch([SMALL] * 10_000, 1, offset=100)),
    "fetches of a million partitions": lambda: Attack(fetch(repeated(ALL, 1_000_000), 1), 1),
    "thousands of connections": lambda: Attack(metadata(0), 2_000),
    "readers that do not read": lambda: Attack(fetch([LARGE], 1 << 30), 200, reads=False),
    "produces without answers": lambda: Attack(produce([WRITTEN], TINY, acks=0)),
    "produces of 10,000 batches": lambda: Attack(produce([WRITTEN] * 10_000, TINY), 2),
    "produces to all partitions": lambda: Attack(produce(ALL, TINY), 1),
    "produces of 32 MB": lambda: Attack(produce([WRITTEN] * 4, record_batch(bytes(8_000_000), 1)), 2),
    "status of all partitions": lambda: Attack(b"GET /status HTTP/1.1\r\nHost: node\r\n\r\n", 20),
}


@pytest.fixture(scope="module")
def full(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    folder, limits = tmp_path_factory.mktemp("hostile"), resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    settings = "[kafka]\nconnections_max = 3000"
    with LocalCluster(
        folder, profile="default", settings=settings, environment=planted(folder, WATCH)
    ) as cluster:
        make_topic(cluster.start(), "t0", 250)
        with connect(cluster.leader().kafka) as connection:
            for topic in range(1, 40):
                assert not errors(
                    ask(connection, "create_topics", name=f"t{topic}", num_partitions=250, configs=())
                )
            for places, batch in (
                ([SMALL] * 1_000, TINY),
                ([LARGE], record_batch(bytes(8_000_000), 1)),
                ([BOMB], bomb(1_000_000)),
            ):
                connection.sendall(sent := produce(places, batch))
                assert not errors(receive(connection, sent))
        yield cluster
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def is_served(node: NodeProcess) -> bool:
    """Whether all clients are gone and a register can be written. That write is queued behind their proposals."""
    metrics = node.ask("GET", "/metrics", timeout_s=scaled(20))[1].decode()
    is_alone = float(re.findall(r"^raftlog_connections\{.*\} (\S+)$", metrics, re.M)[0]) == 0
    return is_alone and node.ask("PUT", "/kv/alive", b"yes", scaled(20))[0] == 200


@pytest.mark.parametrize("name", ATTACKS)
def test_heartbeats_are_on_time(full: LocalCluster, name: str) -> None:
    attack, leader = ATTACKS[name](), full.leader()
    address = leader.admin if attack.request.startswith(b"GET") else leader.kafka
    term = leader.status()["term"]
    since = {node.id: len(node.log()) for node in full.nodes.values()}

    async def for_a_while() -> None:
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(attack.run(address), scaled(2))

    asyncio.run(for_a_while())
    wait_for("the leader to serve", lambda: is_served(leader), 60, pause_s=0.5)
    stalls = {node.id: longest_stall_s(node, since[node.id]) for node in full.nodes.values()}
    print(name, "leader:", leader.id, stalls)
    assert max(stalls.values()) < ELECTION_S
    assert {node.status()["term"] for node in full.nodes.values()} == {term}
