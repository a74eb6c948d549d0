"""Real clients delete records and topics, and the data leaves every member's disk, even if it was down then."""

from __future__ import annotations

import glob
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource  # type: ignore[attr-defined]
from message_log import QUICK_SNAPSHOTS, Writer, make_topic, read_all
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster


def result(futures: dict[Any, Any]) -> Any:
    (future,) = futures.values()
    return future.result(scaled(20))


def test_deleted_data_is_removed_from_every_disk_and_stays_deleted(tmp_path: Path) -> None:
    settings = f"{QUICK_SNAPSHOTS}\nkeep_entries_max = 0\n[kafka]\nretention_check_s = 0.2\nauto_create_topics = false"

    def files() -> list[str]:
        # Path.glob raises when a node removes a directory during the search.
        return glob.glob("**/topics/*/0/*.log", root_dir=tmp_path, recursive=True)  # noqa: PTH207

    def offsets() -> list[tuple[int, int]]:
        return [
            (shown["start_offset"], shown["end_offset"]) for shown in cluster.wait_equal()[0]["partitions"]
        ]

    with LocalCluster(tmp_path, settings=settings).start() as cluster:
        make_topic(cluster)
        Writer(cluster).write(100)
        assert offsets() == [(0, 100)]
        until(lambda: len(files()) == 3, "a file on each disk")
        away = cluster.followers()[0]
        away.kill()
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        result(admin.delete_topics(["t"]))
        until(lambda: len(files()) == 1, "the files to leave two disks")

        make_topic(cluster)
        writer = Writer(cluster)
        writer.write(30)
        assert result(admin.delete_records([TopicPartition("t", 0, 20)])).low_watermark == 20
        away.start()
        assert offsets() == [(20, 30)]
        assert "installed the snapshot" in away.log()
        assert read_all(cluster, 10) == writer.acked[20:]

        until(
            lambda: len(admin.list_topics(timeout=scaled(20)).brokers) == 3, "the client to know all members"
        )
        brief = ConfigEntry("retention.ms", "1", incremental_operation=AlterConfigOpType.SET)
        topic = ConfigResource("topic", "t", incremental_configs=[brief])
        result(admin.incremental_alter_configs([topic], broker=cluster.followers()[0].status()["node_id"]))
        until(lambda: not files(), "retention to empty all disks")
        for node in cluster.nodes.values():
            node.kill()
        cluster.start().leader()
        assert offsets() == [(30, 30)]
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        assert result(admin.describe_configs([topic]))["retention.ms"].value == "1"
        with pytest.deprecated_call():
            result(admin.alter_configs([ConfigResource("topic", "t", {"retention.bytes": "5000"})]))
        assert result(admin.describe_configs([topic]))["retention.ms"].value == "-1"
