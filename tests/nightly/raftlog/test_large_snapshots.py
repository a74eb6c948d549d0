"""A snapshot larger than one frame is taken, sent and installed without stalling either node's ticks."""

from __future__ import annotations

import random
from datetime import timedelta
from pathlib import Path

import pytest
from kafka_requests import ask, connect, errors, receive, request
from loop_watch import ELECTION_S, WATCH, longest_stall_s
from message_log import Writer, assert_nothing_lost, make_topic, planted

from outlast._internal.base.timeout_scaling import scaled
from raftlog.peer_protocol import FRAME_MAX
from raftlog.store.state_machine import VALUE_MAX
from raftlog.testing.local_cluster import LocalCluster, wait_for

pytestmark = pytest.mark.slow

SETTINGS = """[snapshot]
enabled = false
keep_entries_max = 0
[kafka]
follower_fetch = true
fetch_staleness_ms = 60000"""
HELD = """
import pathlib, time
from raftlog.node.shard import Shard
from raftlog.store.state_machine import StateMachine
hold, receive, restore = pathlib.Path(__file__).with_name("hold"), Shard.receive, StateMachine.restore
def held(self, state):
    while hold.exists():
        time.sleep(0.01)
    restore(self, state)
StateMachine.restore = held
Shard.receive = lambda self, got: receive(self, [m for m in got if not (m.entries and hold.exists())])
"""
"""While the file `hold` exists, the node drops all entries and cannot finish installing a snapshot."""


def cut_the_log(cluster: LocalCluster) -> None:
    leader = cluster.leader()
    assert leader.ask("POST", "/snapshot", timeout_s=scaled(60))[0] == 200
    wait_for("the log to be cut", lambda: (now := leader.status())["first_index"] > now["snapshot_index"])


def test_a_snapshot_larger_than_a_frame_reaches_a_follower_without_stalls(tmp_path: Path) -> None:
    with LocalCluster(
        tmp_path, profile="default", settings=SETTINGS, environment=planted(tmp_path, WATCH)
    ) as cluster:
        leader, away = cluster.start().leader(), cluster.followers()[0]
        cluster.wait_equal()
        away.kill()
        noise = random.Random(1)
        for number in range(1_100):
            assert leader.ask("PUT", f"/kv/{number}", noise.randbytes(VALUE_MAX), scaled(20))[0] == 200
        since = len(leader.log())
        cut_the_log(cluster)
        assert max(leader.folder.glob("data/snapshots/*.snap")).stat().st_size > FRAME_MAX
        away.start()
        wait_for("the snapshot to be installed", lambda: "installed the snapshot" in away.log(), 60)
        cluster.wait_equal()
        assert away.ask("GET", "/kv/1099") == leader.ask("GET", "/kv/1099")
        print(
            stalls := (
                longest_stall_s(leader, since, all_threads=True),
                longest_stall_s(away, all_threads=True),
            )
        )
        assert max(stalls) < ELECTION_S


def test_a_node_answers_while_it_installs_and_sends_waiting_fetches_back_to_the_leader(
    tmp_path: Path,
) -> None:
    with LocalCluster(tmp_path, profile="default", settings=SETTINGS) as cluster:
        for node in cluster.nodes.values():
            node.environment = planted(node.folder, HELD)
        make_topic(cluster.start())
        cluster.wait_equal()
        behind, writer = cluster.followers()[0], Writer(cluster)
        sizes = {"topic": "t", "min_bytes": 1, "max_bytes": 1 << 20, "partition_max_bytes": 1 << 20}
        with connect(behind.kafka) as waiting:
            assert not errors(ask(waiting, "fetch", **sizes))
            waiting.sendall(sent := request("fetch", max_wait=timedelta(minutes=1), **sizes))
            (behind.folder / "hold").touch()
            writer.write(10)
            cut_the_log(cluster)
            assert errors(receive(waiting, sent)) == {"NOT_LEADER_OR_FOLLOWER"}
        assert behind.status()["partitions"][0]["end_offset"] == 0
        (behind.folder / "hold").unlink()
        assert_nothing_lost(cluster, writer)
        assert "installed the snapshot" in behind.log()
