"""A node keeps what it acknowledged if the power fails at any sync, losing unsynced data and directory entries."""

from __future__ import annotations

import asyncio
import os
import shutil
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock, patch

import pytest
from aiokafka.record.default_records import DefaultRecordBatchBuilder
from volatile_disk import Image, VolatileDisk, write_image

from outlast._internal.base.timeout_scaling import scaled
from raftlog.config import NodeConfig, load
from raftlog.core.storage import NO_LIMIT
from raftlog.core.types import Entry, EntryKind, SnapshotPoint
from raftlog.node.data_folder import DataFolder
from raftlog.node.node import Node
from raftlog.node.shard import restore_shard
from raftlog.placement import shard_of
from raftlog.snapshot.files import Snapshot, SnapshotFolder
from raftlog.snapshot.transfer import FileTail, place_tails
from raftlog.store import commands
from raftlog.store.state_machine import StateMachine
from raftlog.testing.local_cluster import LocalCluster, wait_for
from raftlog.wal import segment_files
from raftlog.wal.wal import Wal


def append(partition: int = 0) -> bytes:
    builder = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, 1 << 20)
    builder.append(0, 1, None, b"message", [])
    return commands.append(b"t", partition, bytes(builder.build()))


def on_disk(config: NodeConfig, root: Path) -> NodeConfig:
    return config.model_copy(update={"data_dir": root / "raftlog/data"})


def recovered_end(config: NodeConfig, partition: int) -> int:
    """Recover as a node does, replay the last shard's log, and return the partition's end offset."""
    with closing(DataFolder(config)) as folder:
        shards = [restore_shard(config, number, 8) for number in range(config.shards)]
        wal = Wal(
            config.data_dir / "wal", store=folder.store, node=1, points=[shard.point for shard in shards]
        )
    with closing(wal), closing(shards[-1].machine) as machine:
        log = wal.logs[-1]
        for index in range(log.first_index, log.last_index + 1):
            (entry,) = log.entries(index, index + 1, NO_LIMIT)
            if entry.kind == EntryKind.NORMAL:
                machine.apply(entry)
        stored = machine.partition(b"t", partition)
        return stored.end if stored else 0


async def run_node(
    config: NodeConfig, partition: int, acknowledged: list[int], *, takes_snapshot: bool
) -> None:
    """Start the node, append a message, and stop. Each start adds a WAL segment, and each message adds a file."""
    node = Node(config)
    await node.start()
    try:
        shard = node.shards[-1]
        await asyncio.to_thread(wait_for, "leadership", lambda: all(each.core.leads for each in node.shards))
        if not acknowledged:
            await node.controller.ready_loop.commit(commands.create_topic(b"t", 2, {"segment.bytes": 1}))
        await asyncio.to_thread(wait_for, "the topic", lambda: shard.machine.partition(b"t", partition))
        outcome = await shard.ready_loop.commit(append(partition))
        assert not outcome.error
        acknowledged.append(outcome.value)
        if takes_snapshot:
            await shard.ready_loop.commit(commands.delete_records(b"t", partition, outcome.value))
            oldest = min(node.wal.folder.glob("*.wal"))
            for each in node.shards:
                await each.snapshotter.cover_applied()
            await asyncio.to_thread(wait_for, "the log to be dropped", lambda: not oldest.exists())
    finally:
        await node.stop()


@pytest.mark.parametrize("shards", [1, 2])
def test_a_power_failure_at_any_sync_loses_no_acknowledged_message(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, shards: int
) -> None:
    monkeypatch.setattr(segment_files, "GROW_BYTES", 1024)
    partition = next(number for number in range(2) if shard_of(b"t", number, shards) == shards - 1)
    acknowledged: list[int] = []
    required: dict[Image, int] = {}

    def note_power_failure() -> None:
        required.update(dict.fromkeys(disk.images(), len(acknowledged)))

    cluster = LocalCluster(tmp_path, 1, top=f"shards = {shards}", settings="[snapshot]\nenabled = false")
    config = load(cluster.nodes[1].folder / "node.toml")
    with VolatileDisk(tmp_path / "disk") as disk:
        disk.before_sync = note_power_failure
        for takes_snapshot in (False, True, True):
            run = run_node(on_disk(config, disk.root), partition, acknowledged, takes_snapshot=takes_snapshot)
            asyncio.run(asyncio.wait_for(run, scaled(60)))
        note_power_failure()

    assert set(required.values()) == {0, 1, 2, 3}
    with patch.multiple(os, fsync=Mock(), fdatasync=Mock()):
        for image, count in required.items():
            root = write_image(image, tmp_path / "after")
            assert recovered_end(on_disk(config, root), partition) >= count, list(dict(image))
            shutil.rmtree(root)


def machine_with(folder: Path, messages: int) -> StateMachine:
    machine = StateMachine(folder)
    for command in (commands.create_topic(b"t", 1), *[append()] * messages):
        assert not machine.apply(Entry(1, 1, command)).error
    return machine


def pulled(folder: Path) -> tuple[Snapshot, list[FileTail]]:
    """Return a leader's snapshot of two messages, as an empty follower has pulled it."""
    with closing(machine_with(folder, 2)) as leader:
        (piece,) = leader.topics[b"t"].partitions[0].pieces()
        tail = FileTail("t", 0, piece, 0, folder / "t/0" / piece.name)
        return Snapshot(SnapshotPoint(9, 1), leader.state()), [tail]


def restored_end(topics: Path, state: dict) -> int:
    with closing(StateMachine(topics)) as machine:
        machine.restore(state)
        return machine.topics[b"t"].partitions[0].end


def test_the_messages_of_a_leaders_snapshot_survive_a_power_failure(tmp_path: Path) -> None:
    snapshot, tails = pulled(tmp_path / "leader")
    with VolatileDisk(tmp_path / "disk") as disk:
        place_tails(snapshot, tails, disk.root / "topics")
        images = disk.images()
    for number, image in enumerate(images):
        assert restored_end(write_image(image, tmp_path / str(number)) / "topics", snapshot.state) == 2


def test_an_interrupted_install_spares_a_snapshot_that_was_taken_during_the_pull(tmp_path: Path) -> None:
    snapshot, tails = pulled(tmp_path / "leader")
    with closing(machine_with(tmp_path / "topics", 1)) as follower:
        own_state = follower.state()
    with patch.object(shutil, "copyfileobj", side_effect=SystemExit), pytest.raises(SystemExit):
        place_tails(snapshot, tails, follower.folder)
    assert restored_end(follower.folder, own_state) == 1


def test_a_snapshot_that_a_killed_process_renamed_is_synced_before_it_is_used(tmp_path: Path) -> None:
    with VolatileDisk(tmp_path / "disk") as disk:
        snapshots = SnapshotFolder(disk.root / "snapshots", keep=1, codec="none")
        disk.before_sync = Mock(side_effect=[None, SystemExit])
        with pytest.raises(SystemExit):
            snapshots.save(Snapshot(SnapshotPoint(9, 1), {}))
        disk.before_sync = Mock()
        (path,) = SnapshotFolder(snapshots.folder, keep=1, codec="none").paths()
        assert {dict(image).get(f"snapshots/{path.name}") for image in disk.images()} == {path.read_bytes()}
