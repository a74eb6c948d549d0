"""Real nodes of different versions: no node is sent a command that it does not know, and none skips one."""

from __future__ import annotations

import contextlib
import json
import shutil
from datetime import timedelta
from pathlib import Path

import pytest
from kafka_requests import ask, connect, errors
from message_log import QUICK_SNAPSHOTS, Writer, assert_nothing_lost, make_topic, planted

from outlast._internal.base.timeout_scaling import scaled
from raftlog.store.versions import NEWEST, Version
from raftlog.testing.local_cluster import LocalCluster, NodeProcess, wait_for

pytestmark = pytest.mark.slow

MINUTE = timedelta(minutes=1)
OLDER = "from raftlog.store import versions\nversions.NEWEST = versions.Version.FIRST\n"
FAULTY = "from raftlog.store import commands\ncommands.kv_set = lambda key, value: b'\\xf0'\n"


def deletion(cluster: LocalCluster) -> set[str]:
    with connect(cluster.leader().kafka) as connection:
        return errors(ask(connection, "delete_records", name="t", offset=0))


def restart(*nodes: NodeProcess) -> None:
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()


def exit_code(node: NodeProcess) -> int:
    assert node.process is not None
    return node.process.wait(scaled(30))


def test_new_commands_wait_for_an_old_member_that_is_down_and_then_it_cannot_go_back(tmp_path: Path) -> None:
    older = planted(tmp_path / "older", OLDER)
    with LocalCluster(tmp_path, 4, founders=3, settings=QUICK_SNAPSHOTS) as cluster:
        first, second, old, spare = cluster.nodes.values()
        old.environment = spare.environment = older
        make_topic(cluster.start(1, 2, 3))
        writer = Writer(cluster)
        writer.write(10)
        old.kill()
        assert deletion(cluster) == {"UNSUPPORTED_VERSION"}
        assert "node 3 runs a version without deletion" in cluster.leader().log()
        with connect(cluster.leader().kafka) as connection:
            for api in ("init_producer_id", "end_txn", "delete_topics"):
                answer = ask(
                    connection, api, transactional_id="t", transaction_timeout=MINUTE, topic_names=("t",)
                )
                assert errors(answer) == {"UNSUPPORTED_VERSION"}
        restart(first, second)
        assert deletion(cluster) == {"UNSUPPORTED_VERSION"}
        assert "node 3 is down" in cluster.leader().log()

        before = shutil.copytree(old.folder / "data", tmp_path / "before")
        old.environment = {}
        old.start()
        wait_for(
            "the version to rise",
            lambda: {one["cluster_version"] for one in cluster.wait_equal()} == {NEWEST},
        )
        old.kill()
        restart(first, second)
        assert deletion(cluster) == set()

        old.environment = older
        old.start()
        assert exit_code(old) == 78
        assert f"requires command version {NEWEST} or later" in old.log()
        assert "newer raftlog" in json.loads((old.folder / "data/store.json").read_text())["format"]
        after = (old.folder / "data").rename(tmp_path / "after")
        before.rename(old.folder / "data")  # as if it had been down all the time
        old.start()
        refusal = f"node 3 supports command version 1, but the log requires version {NEWEST}; upgrade it"
        wait_for("both sides to say so", lambda: refusal in old.log() and refusal in cluster.leader().log())
        writer.write(10)
        assert (old.status()["leader"], old.status()["cluster_version"]) == (0, Version.FIRST)

        spare.start()
        address = json.dumps({"kafka": spare.kafka, "peer": spare.peer, "admin": spare.admin}).encode()
        status, body = cluster.leader().ask("POST", "/members/4", address, scaled(20))
        assert (status, b"node 4 supports command version 1" in body) == (409, True)
        spare.kill()

        old.kill()
        shutil.rmtree(old.folder / "data")
        after.rename(old.folder / "data")
        old.environment = {}
        old.start()
        wait_for("it to answer", old.status)
        assert_nothing_lost(cluster, writer)


def test_an_unknown_command_stops_the_node_also_after_a_restart(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1, environment=planted(tmp_path, FAULTY)).start() as cluster:
        node = cluster.leader()
        with contextlib.suppress(ConnectionError):
            node.ask("PUT", "/kv/a", b"1")
        assert exit_code(node) == 78
        node.start()
        assert exit_code(node) == 78
        assert node.log().count("hint: upgrade raftlog on this node") == 2
