"""A node stops, and stays down, when the scrubber or a consumer finds messages that were damaged on disk."""

from __future__ import annotations

from pathlib import Path

import pytest
from hostile_clients import produce
from kafka_requests import connect, errors, receive
from message_log import make_topic, planted, read_all

from outlast._internal.systems.kafka.wire import record_batch
from raftlog.errors import CorruptError
from raftlog.testing.local_cluster import LocalCluster, wait_for

NO_SCRUBBER = "from raftlog.node import scrubber; scrubber._verify = lambda file: None"
MESSAGES = 4


@pytest.mark.parametrize("finder", ["scrubber", "consumer"])
def test_damage_found_after_startup_stops_the_node(finder: str, tmp_path: Path) -> None:
    environment = planted(tmp_path, NO_SCRUBBER if finder == "consumer" else "")
    with LocalCluster(tmp_path, 1, environment=environment) as cluster:
        make_topic(cluster.start())
        node, sent = cluster.leader(), produce([(b"t", 0)], record_batch(bytes(500_000), 1))
        with connect(node.kafka) as connection:
            for _ in range(MESSAGES):
                connection.sendall(sent)
                assert errors(receive(connection, sent)) <= {"NONE"}
        node.ask("POST", "/snapshot")
        node.kill()
        (file,) = node.folder.glob("data/topics/t/0/*.log")
        with file.open("r+b") as opened:
            opened.seek(1000)
            opened.write(b"rot")
        for _ in range(2):
            node.start()
            if finder == "consumer":
                assert read_all(cluster, MESSAGES, goes_on=lambda: node.running) == []
            wait_for("the node to stop", lambda: not node.running)
            assert node.stop() == CorruptError.exit_code
            assert node.log().count("recovered in") == 2, "it starts once more, and then refuses to"
        assert f"{file} does not match the snapshot" in node.log()
