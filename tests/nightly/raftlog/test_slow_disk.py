"""A slow disk delays writes without causing an election. A hanging disk costs its node the leadership."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from message_log import planted

from outlast._internal.base.timeout_scaling import scaled
from raftlog.config import load
from raftlog.store.versions import NEWEST
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, wait_for

pytestmark = pytest.mark.slow

SLOW = """
import os, pathlib, time
from raftlog.node import log_writer
def slow_once(name, suffix):
    original, trigger = getattr(os, name), pathlib.Path(__file__).with_name(name)
    def slow(file, *arguments, **options):
        path = os.readlink(f"/proc/self/fd/{file}") if isinstance(file, int) else str(file)
        if path.endswith(suffix) and trigger.exists():
            seconds = float(trigger.read_text())
            trigger.unlink()
            time.sleep(seconds)
        return original(file, *arguments, **options)
    setattr(os, name, slow)
slow_once("unlink", ".wal"), slow_once("rename", "next.tmp"), slow_once("fdatasync", ".wal")
if pathlib.Path(__file__).with_name("distrusted").exists():
    log_writer._SLOW_S = -1
"""
"""Each of these calls on the log is delayed once, by the seconds in a file of its name in the node's directory."""


@pytest.fixture
def cluster(tmp_path: Path, call: str) -> Iterator[LocalCluster]:
    with LocalCluster(tmp_path, profile="default") as local:
        for node in local.nodes.values():
            node.environment = planted(node.folder, SLOW)
            if call == "fdatasync":  # the first slow sync of a small batch is made in the event loop
                (node.folder / "distrusted").touch()
        leader = local.start().leader()
        wait_for("the last entry of the start", lambda: leader.status()["cluster_version"] == NEWEST)
        yield local


def election_s(node: NodeProcess) -> float:
    config = load(node.folder / "node.toml")
    return config.tick("tick_ms") * config.tick("election_ticks") / 1000


def put(node: NodeProcess) -> int:
    return node.ask("PUT", "/kv/k", b"v", scaled(20))[0]


@pytest.mark.parametrize("call", ["unlink", "rename", "fdatasync"])
@pytest.mark.parametrize("who", ["leader", "followers"])
def test_a_slow_call_costs_no_election(cluster: LocalCluster, call: str, who: str) -> None:
    leader = cluster.leader()
    term, slow = leader.status()["term"], [leader] if who == "leader" else cluster.followers()
    assert put(leader) == 200
    cluster.wait_equal()
    for node in slow:
        (node.folder / call).write_text(str(3 * election_s(node)))
    if call != "fdatasync":
        for node in slow:
            assert node.ask("POST", "/snapshot", timeout_s=scaled(20))[0] == 200
        wait_for("the calls", lambda: not any((node.folder / call).exists() for node in slow))
        wait_for("their end", lambda: all(len(list(node.folder.glob("data/wal/*"))) == 1 for node in slow))
    assert put(leader) == 200
    assert not any((node.folder / call).exists() for node in slow)
    assert {node.status()["term"] for node in cluster.nodes.values()} == {term}


@pytest.mark.parametrize("call", ["fdatasync"])
def test_a_leader_whose_disk_hangs_is_replaced(cluster: LocalCluster, call: str) -> None:
    leader, others = cluster.leader(), cluster.followers()
    (leader.folder / call).write_text("3600")
    with pytest.raises(TimeoutError):
        leader.ask("PUT", "/kv/k", b"v", election_s(leader))
    wait_for("another leader", lambda: any(put(node) == 200 for node in others), 30)
