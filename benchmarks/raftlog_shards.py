"""``bench raftlog-shards``: the limits of one Raft group, and how shards spread its leader's work over three nodes.

The figures are processor time of the nodes, which other load distorts little. On a machine with fewer cores than nodes
and clients, throughput cannot grow with shards; the busiest node's time per message shows the limit.
"""

from __future__ import annotations

import asyncio
import socket
import statistics
import struct
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import uvloop
from confluent_kafka.admin import AdminClient, NewTopic

from benchmarks.case import Case
from benchmarks.raftlog_clients import RaftlogLoad, run_load
from raftlog.config import split_address
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, wait_for

PARTITIONS = 6
ROUNDS = 3
SECONDS = 2.0
LARGE_BYTES = 256 << 10
STORED_MIB = 256
ONE_GROUP = "one shard"


def processor_s(node: NodeProcess) -> float:
    """Return the processor time of a node's threads so far."""
    assert node.process is not None
    threads = Path(f"/proc/{node.process.pid}/task").glob("*/schedstat")
    return sum(int(path.read_text().split()[0]) for path in threads) / 1e9


def cost(cluster: LocalCluster, work: Callable[[], float]) -> list[float]:
    """Return each node's CPU seconds per unit of work, in ascending order. ``work`` returns how many units it did."""
    before = {node.id: processor_s(node) for node in cluster.nodes.values()}
    units = work()
    return sorted((processor_s(node) - before[node.id]) / units for node in cluster.nodes.values())


def make_topics(cluster: LocalCluster, partitions: dict[str, int]) -> None:
    """Make topics, and wait until the leaders are spread."""
    admin = AdminClient({"bootstrap.servers": cluster.leader().kafka})
    for made in admin.create_topics([NewTopic(*topic) for topic in partitions.items()]).values():
        made.result(60)

    def is_spread() -> bool:
        leaders = [shard["leader"] for shard in cluster.leader().status()["shards"]]
        led = [leaders.count(node) for node in cluster.nodes]
        return all(leaders) and max(led) - min(led) <= 1

    wait_for("the leaders to be spread", is_spread, pause_s=0.2)


def produce(cluster: LocalCluster, in_flight: int, message_bytes: int, seconds: float) -> int:
    """Produce to each partition at its leader, one message a request; return how many were acknowledged."""
    status = cluster.leader().status()

    async def all_partitions() -> int:
        loads = [
            run_load(
                partial(RaftlogLoad, partition=one["partition"], message_bytes=message_bytes),
                cluster.nodes[status["shards"][one["shard"]]["leader"]].kafka,
                1,
                in_flight,
                seconds,
            )
            for one in status["partitions"]
        ]
        return sum(len(latencies) for _, latencies in await asyncio.gather(*loads))

    return uvloop.run(all_partitions())


def spread(folder: Path) -> list[Case]:
    """Measure the CPU time per message of the busiest node and of all three, with one, three and six shards."""
    busiest, together, cases = {}, {}, []
    for shards in (1, 3, 6):
        with LocalCluster(
            folder / str(shards), profile="default", top=f"shards = {shards}"
        ).start() as cluster:
            make_topics(cluster, {"bench": PARTITIONS})
            rounds = [cost(cluster, partial(produce, cluster, 64, 256, SECONDS)) for _ in range(ROUNDS)]
        busiest[shards] = statistics.median(max(nodes) for nodes in rounds) * 1e6
        together[shards] = statistics.median(sum(nodes) for nodes in rounds) * 1e6
    for shards in (3, 6):
        cases += [
            Case(f"{shards}-shards-busiest-node", busiest[shards], "µs/msg", busiest[1], ONE_GROUP),
            Case(f"{shards}-shards-all-nodes", together[shards], "µs/msg", together[1], ONE_GROUP),
        ]
    return [Case("one-group-messages-per-core", 1e6 / busiest[1], "msg/s"), *cases]


def idle(folder: Path) -> list[Case]:
    """Measure the share of a core that heartbeats use on the busiest node."""
    cases = []
    for shards in (1, 16, 64):
        with LocalCluster(
            folder / str(shards), profile="default", top=f"shards = {shards}"
        ).start() as cluster:
            make_topics(cluster, {"bench": 1})
            share = max(cost(cluster, lambda: time.sleep(SECONDS) or SECONDS))
        cases.append(Case(f"{shards}-shards-idle", 100 * share, "% of a core"))
    return cases


def recovery_s(cluster: LocalCluster) -> float:
    """Kill a follower after a snapshot; return how long it takes to recover, without the interpreter's start."""
    node = cluster.followers()[0]
    node.ask("POST", "/snapshot", timeout_s=60)
    node.kill()
    node.start()
    return float(wait_for("the node to recover", node.status, 60, pause_s=0.2)["recovery_s"])


def volume(folder: Path) -> list[Case]:
    """Measure the bytes a second that one leader handles per core, and the recovery time for the stored bytes."""
    with LocalCluster(folder, profile="default").start() as cluster:
        make_topics(cluster, {"bench": 1})
        stored_mib = 0.0

        def fill() -> float:
            nonlocal stored_mib
            while stored_mib < STORED_MIB:
                stored_mib += produce(cluster, 4, LARGE_BYTES, 0.5) * LARGE_BYTES / (1 << 20)
            return stored_mib

        per_mib_s = max(cost(cluster, fill))
        cluster.wait_equal()
        return [
            Case("one-group-bytes-per-core", 1 / per_mib_s, "MiB/s"),
            Case("one-group-recovery", recovery_s(cluster) / stored_mib * 1024, "s/GiB"),
        ]


def ask_metadata(node: NodeProcess) -> int:
    """Ask for all topics, with Metadata version 1."""
    with (
        socket.create_connection(split_address(node.kafka), 60) as connection,
        connection.makefile("rb") as file,
    ):
        connection.sendall(struct.pack(">ihhihi", 14, 3, 1, 0, 0, -1))
        file.read(int.from_bytes(file.read(4)))
    return 1


def partitions(folder: Path) -> list[Case]:
    """Measure what grows with the number of empty partitions: the CPU time of Metadata and snapshots, and recovery."""
    cases = []
    for count in (1_000, 10_000):
        with LocalCluster(folder / str(count), profile="default").start() as cluster:
            make_topics(cluster, {f"t{number}": 250 for number in range(count // 250)})
            node = cluster.followers()[0]
            metadata = max(cost(cluster, partial(ask_metadata, node)))
            snapshot = max(cost(cluster, lambda node=node: node.ask("POST", "/snapshot", timeout_s=60) and 1))
            cases += [
                Case(f"{count}-partitions-metadata", metadata * 1000, "ms"),
                Case(f"{count}-partitions-snapshot", snapshot * 1000, "ms"),
                Case(f"{count}-partitions-recovery", recovery_s(cluster), "s"),
            ]
    return cases


def cases() -> list[Case]:
    """Run all of it, in under three minutes. Needs 2 GiB in the working directory."""
    measured: list[Case] = []
    for bench in (spread, volume, partitions, idle):
        with tempfile.TemporaryDirectory(prefix="bench-", dir=Path.cwd()) as folder:
            measured += bench(Path(folder))
    return measured
