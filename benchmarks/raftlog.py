"""``bench raftlog``: raftlog alone, and compared with etcd, Kafka and NATS JetStream where those can run.

All clusters have three nodes on loopback, the same disk, fsync on, and clients that are as similar as possible
(raftlog_clients.py). The throughput cases are interleaved for five rounds, and the median is reported.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import shutil
import signal
import statistics
import subprocess
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path

import uvloop

from benchmarks.case import Case
from benchmarks.raftlog_clients import EntryEachLoad, EtcdLoad, Load, RaftlogLoad, run_load
from benchmarks.raftlog_idle import idle_clients
from benchmarks.raftlog_kafka import beside_kafka
from benchmarks.raftlog_nats import NatsLoad, find_nats, nats_cluster
from benchmarks.raftlog_real_client import kafka_client, make_topic, raftlog_cluster, sustained, ten_million
from outlast._internal.base.errors import UnavailableError
from outlast._internal.systems.etcd.member import etcd_program
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, free_ports, wait_for

ROUNDS = 5
SECONDS = 2.0
CASES = {"in-flight-1": (1, 1), "in-flight-64": (1, 64), "producers-8": (8, 1)}
"""The number of connections, and the number of requests in flight on each."""


def find_etcd() -> tuple[str, str]:
    """Return the path and version of etcd. The system's is preferred, because the one from PyPI has known defects."""
    try:
        program = etcd_program("machine")
    except UnavailableError:
        program = etcd_program()
    text = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
    return program, text.split("\n")[0].rpartition(" ")[2]


@contextlib.contextmanager
def etcd_cluster(folder: Path) -> Iterator[tuple[str, str]]:
    """Run three etcd nodes; yield the leader's address and etcd's version."""
    program, version = find_etcd()
    ports = free_ports(6)
    client = [f"127.0.0.1:{port}" for port in ports[:3]]
    peer = [f"http://127.0.0.1:{port}" for port in ports[3:]]
    cluster = ",".join(f"e{n}={url}" for n, url in enumerate(peer))
    processes = []
    try:
        for n in range(3):
            log = (folder / f"etcd{n}.log").open("wb")
            arguments = [
                *(program, "--name", f"e{n}", "--data-dir", str(folder / f"etcd{n}")),
                *("--listen-client-urls", f"http://{client[n]}"),
                *("--advertise-client-urls", f"http://{client[n]}"),
                *("--listen-peer-urls", peer[n], "--initial-advertise-peer-urls", peer[n]),
                *("--initial-cluster", cluster, "--initial-cluster-state", "new"),
            ]
            processes.append(subprocess.Popen(arguments, stdout=log, stderr=log, stdin=subprocess.DEVNULL))
            log.close()
        yield wait_for("etcd's leader", lambda: _etcd_leader(client), 30), version
    finally:
        for process in processes:
            os.kill(process.pid, signal.SIGKILL)
            process.wait()


def _etcd_leader(clients: list[str]) -> str | None:
    from http.client import HTTPConnection

    for address in clients:
        host, _, port = address.rpartition(":")
        connection = HTTPConnection(host, int(port), timeout=2)
        connection.request("POST", "/v3/maintenance/status", b"{}")
        body = json.loads(connection.getresponse().read())
        if body.get("leader") and body["leader"] == body["header"]["member_id"]:
            return address
    return None


def load(kind: type[Load], address: str, name: str, seconds: float) -> tuple[float, list[float]]:
    """Run one throughput case."""
    connections, in_flight = CASES[name]
    return uvloop.run(run_load(kind, address, connections, in_flight, seconds))


def throughput(folder: Path, rounds: int = ROUNDS, seconds: float = SECONDS) -> list[Case]:
    """Measure how many 256-byte messages a second a majority makes durable, for raftlog and its peers in turn."""
    samples: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
    with contextlib.ExitStack() as stack:
        etcd, version = stack.enter_context(etcd_cluster(folder))
        peers: list[tuple[str, str, type[Load], str]] = [("", f"etcd {version}", EtcdLoad, etcd)]
        if nats := find_nats():
            address = stack.enter_context(nats_cluster(folder, nats[0]))
            peers.append(("-nats", f"NATS JetStream {nats[1]}", NatsLoad, address))
        cluster = stack.enter_context(raftlog_cluster(folder))
        for _, name in itertools.product(range(rounds), CASES):
            leader = cluster.leader()
            syncs = _syncs(leader)
            rate, latencies = load(RaftlogLoad, leader.kafka, name, seconds)
            samples[name, "rate"].append(rate)
            samples[name, "p99"].append(latencies[int(len(latencies) * 0.99)] * 1000)
            samples[name, "per-sync"].append(len(latencies) / (_syncs(leader) - syncs))
            for _, peer, kind, address in peers:
                samples[name, peer].append(load(kind, address, name, seconds)[0])
    median = {key: statistics.median(values) for key, values in samples.items()}
    cases = []
    for name in CASES:
        cases += [
            Case(name + end, median[name, "rate"], "msg/s", median[name, peer], peer)
            for end, peer, *_ in peers
        ]
        cases.append(Case(f"{name}-p99", median[name, "p99"], "ms"))
        cases.append(Case(f"{name}-per-sync", median[name, "per-sync"], "msg"))
    return [*cases, Case("disk-syncs", _disk_syncs_per_s(folder / "probe"), "1/s")]


def _syncs(node: NodeProcess) -> float:
    """Return how often a node has synced its log."""
    lines = node.ask("GET", "/metrics")[1].decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith("raft_append_seconds_count"))


def _disk_syncs_per_s(path: Path, syncs: int = 2000, size: int = 400) -> float:
    """Return how many small writes a second one writer can make durable, in a file that has its blocks already."""
    path.write_bytes(bytes(syncs * size))
    with path.open("r+b", buffering=0) as file:
        os.fsync(file)
        start = time.perf_counter()
        for _ in range(syncs):
            file.write(b"x" * size)
            os.fdatasync(file)
        return syncs / (time.perf_counter() - start)


def election(folder: Path, rounds: int = 50) -> list[Case]:
    """Measure the worst and the median time from SIGKILL of the leader to the next acked write, for both profiles."""
    cases = []
    for profile in ("default", "tuned"):
        with raftlog_cluster(folder / profile, profile) as cluster:
            outages = [_kill_leader(cluster) for _ in range(rounds)]
        cases.append(Case(f"election-{profile}", max(outages), "s"))
        cases.append(Case(f"election-{profile}-p50", statistics.median(outages), "s"))
    with raftlog_cluster(folder / "behind", "tuned", "[snapshot]\nenabled = false") as cluster:
        behind = cluster.followers()[0]
        behind.send_signal(signal.SIGSTOP)
        leader = cluster.nodes[wait_for("the leader", lambda: _leader_id(cluster, behind))]
        _fill(leader, 100_000)
        behind.send_signal(signal.SIGCONT)
        leader.kill()
        start = time.perf_counter()
        rest = [node for node in cluster.nodes.values() if node.running]
        wait_for("a leader", lambda: any(node.status()["role"] == "leader" for node in rest), pause_s=0.005)
        cases.append(Case("election-tuned-follower-100k-behind", time.perf_counter() - start, "s"))
        wait_for(
            "a write", lambda: any(node.ask("PUT", "/kv/b", b"1")[0] == 200 for node in rest), pause_s=0.005
        )
        cases.append(Case("first-ack-follower-100k-behind", time.perf_counter() - start, "s"))
    return cases


def _leader_id(cluster: LocalCluster, frozen: NodeProcess) -> int | None:
    for node in cluster.nodes.values():
        if node is not frozen and node.running and (leader := node.status()["leader"]):
            return int(leader)
    return None


def _fill(leader: NodeProcess, count: int) -> float:
    """Write count entries of 256 bytes; return the seconds it took."""
    start = time.perf_counter()
    done = 0
    while done < count:
        _, latencies = uvloop.run(run_load(EntryEachLoad, leader.kafka, 4, 128, 1.0))
        done += len(latencies)
    return time.perf_counter() - start


def _kill_leader(cluster: LocalCluster, leader: NodeProcess | None = None) -> float:
    """Kill the leader; return the seconds until another node acks a write. The dead one is started again."""
    leader = leader or cluster.leader()
    others = [node for node in cluster.nodes.values() if node.running and node is not leader]
    leader.kill()
    start = time.perf_counter()

    def acked() -> bool:
        return any(node.ask("PUT", "/kv/bench", b"1", timeout_s=1.0)[0] == 200 for node in others)

    wait_for("a write to be acknowledged", acked, 20, pause_s=0.005)
    elapsed = time.perf_counter() - start
    leader.start()
    cluster.leader()
    wait_for("the node to catch up", lambda: cluster.wait_equal(30), 30)
    return elapsed


def snapshots(folder: Path, entries: int = 100_000) -> list[Case]:
    """Measure snapshots of 100,000 entries.

    The cases are creation, restore, reclaimed disk space, the p99 of produce meanwhile, and the bootstrap of an
    empty node from a snapshot, whose peer is a replay of the log.
    """
    settings = "[snapshot]\nlog_threshold = 100000000\ntime_threshold_secs = 100000"
    with LocalCluster(folder, 4, founders=3, settings=settings) as cluster:
        cluster.start(1, 2, 3)
        make_topic(cluster, "bench")
        late = cluster.followers()[0]
        late.stop()
        leader = cluster.leader()
        _fill(leader, entries)
        count = leader.status()["applied_index"] / 100_000
        before = leader.status()["wal_bytes"]
        replay = _replay(late, leader)
        start = time.perf_counter()
        leader.ask("POST", "/snapshot", timeout_s=60)
        create = time.perf_counter() - start
        _wait_for_truncation(leader)
        after = leader.status()["wal_bytes"]
        snapshot = _bootstrap(cluster)  # of the same entries that were replayed
        _fill(leader, entries)
        normal = _p99(leader)
        with _meanwhile(lambda: leader.ask("POST", "/snapshot", timeout_s=60)):
            during = _p99(leader)
        cluster.wait_equal()  # an entry that it has not applied would keep its whole segment
        follower = cluster.followers()[0]
        follower.ask("POST", "/snapshot", timeout_s=60)
        _wait_for_truncation(follower)
        stored = follower.status()["applied_index"] / 100_000
        follower.kill()
        follower.start()
        wait_for("the node to recover", lambda: follower.status()["recovery_s"] > 0)
        restore = follower.status()["recovery_s"]
    return [
        Case("snapshot-create-100k", create / count, "s"),
        Case("snapshot-restore-100k", restore / stored, "s"),
        Case("snapshot-produce-p99", during, "ms", normal, "without a snapshot"),
        Case("snapshot-disk-back", 100 * (1 - after / before), "%"),
        Case("cold-bootstrap", snapshot, "s", replay, "replay of the log"),
    ]


def _wait_for_truncation(node: NodeProcess) -> None:
    """Wait until only the segment that was begun after the snapshot is left; a thread removes them one by one."""
    wait_for("truncation", lambda: len(list(node.folder.glob("data/wal/*.wal"))) == 1)


def _p99(leader: NodeProcess) -> float:
    _, latencies = uvloop.run(run_load(RaftlogLoad, leader.kafka, 8, 1, 2.0))
    return latencies[int(len(latencies) * 0.99)] * 1000


@contextlib.contextmanager
def _meanwhile(action: Callable[[], object]) -> Iterator[None]:
    """Run action in a thread, half a second from now."""

    def run() -> None:
        time.sleep(0.5)
        action()

    thread = threading.Thread(target=run)
    thread.start()
    yield
    thread.join(60)


def _replay(late: NodeProcess, leader: NodeProcess) -> float:
    """Start a node that has nothing and is sent the whole log; return the seconds until it has applied it."""
    goal = leader.status()["commit_index"]
    late.start()
    wait_for("the node to listen", lambda: late.status()["node_id"] == late.id)
    start = time.perf_counter()
    wait_for("the node to catch up", lambda: late.status()["applied_index"] >= goal, 60, pause_s=0.005)
    return time.perf_counter() - start


def _bootstrap(cluster: LocalCluster) -> float:
    """Add an empty fourth node, time how long it takes to catch up, and remove it. Its start-up is not counted."""
    node = cluster.nodes[4]
    shutil.rmtree(node.folder / "data", ignore_errors=True)
    node.start()
    wait_for("the node to listen", lambda: node.status()["node_id"] == 4)
    leader = cluster.leader()
    goal = leader.status()["commit_index"]
    body = json.dumps({"kafka": node.kafka, "peer": node.peer, "admin": node.admin, "learner": True}).encode()
    start = time.perf_counter()
    code, answer = leader.ask("POST", "/members/4", body)
    if code != 200:
        raise RuntimeError(answer.decode())
    wait_for("the node to catch up", lambda: node.status()["applied_index"] >= goal, 15, pause_s=0.005)
    elapsed = time.perf_counter() - start
    wait_for("the node to be removed", lambda: leader.ask("DELETE", "/members/4")[0] == 200)
    node.kill()
    return elapsed


BENCHES: dict[str, Callable[[Path], list[Case]]] = {
    "throughput": throughput,
    "kafka-client": kafka_client,
    "sustained": sustained,
    "election": election,
    "snapshots": snapshots,
    "idle-clients": idle_clients,
    "ten-million": ten_million,
    "kafka": beside_kafka,
}


def cases(names: list[str] | None = None, place: Path | None = None) -> list[Case]:
    """Run the named benchmarks, or all, which takes about 13 minutes. ``place`` needs 20 GB on a real disk."""
    measured: list[Case] = []
    for name in names or BENCHES:
        with tempfile.TemporaryDirectory(prefix="bench-", dir=place or Path.cwd()) as folder:
            measured += BENCHES[name](Path(folder))
    return measured
