"""Shards share one write-ahead log, and each keeps its durable entries whatever happens to the others."""

from __future__ import annotations

import asyncio
import errno
import os
import random
from pathlib import Path
from uuid import UUID

import pytest

from raftlog.config import parse
from raftlog.core.storage import MemoryStorage, Storage
from raftlog.core.types import Entry, HardState, SnapshotPoint
from raftlog.errors import CorruptError, StorageError
from raftlog.node import log_writer
from raftlog.node.catalog import comes_true
from raftlog.node.log_writer import LogWriter
from raftlog.node.node import Node
from raftlog.testing.local_cluster import free_ports
from raftlog.wal.wal import ShardWrite, Wal

SHARDS = 4
NOWHERE = (SnapshotPoint(),) * SHARDS


def open_wal(folder: Path, points: tuple[SnapshotPoint, ...] = NOWHERE) -> Wal:
    return Wal(
        folder, store=UUID(int=7), node=1, points=points, sync=False, segment_bytes=4000, cache_bytes=2000
    )


def write_of(shard: int, first: int, count: int, term: int = 1, size: int = 30) -> ShardWrite:
    entries = [Entry(term, index, bytes([shard]) * size) for index in range(first, first + count)]
    return ShardWrite(shard, entries, HardState(term, shard + 1, 0))


def held(log: Storage, after: int = 0) -> list[Entry]:
    found: list[Entry] = []
    while (low := max(log.first_index, after + 1) + len(found)) <= log.last_index:
        found += log.entries(low, log.last_index + 1, 1 << 20)
    return found


class Shards:
    """A log, and beside it what each shard has been told is durable."""

    def __init__(self, folder: Path, seed: int) -> None:
        self.rng, self.wal = random.Random(seed), open_wal(folder)
        self.models = [MemoryStorage() for _ in range(SHARDS)]

    def some_writes(self) -> list[ShardWrite]:
        """Return writes of some shards, seldom of the last. Some replace a long tail."""
        rng, writes = self.rng, []
        for shard in rng.sample(range(SHARDS - (rng.random() < 0.9)), rng.randrange(1, SHARDS)):
            model = self.models[shard]
            back = rng.choice((0, 0, 0, 2, 40))
            first = max(model.point.index + 1, model.last_index + 1 - back)
            term = model.hard.term + bool(back or not model.hard.term)
            writes.append(write_of(shard, first, rng.randrange(9), term, rng.choice((5, 30, 400))))
        return writes

    def note(self, write: ShardWrite) -> None:
        self.models[write.shard].append(write.entries)
        self.models[write.shard].hard = write.hard

    def write(self) -> None:
        writes = self.some_writes()
        self.wal.write(self.wal.stage(writes))
        for write in writes:
            self.note(write)

    def lose_power_in_a_write(self) -> None:
        """Lose arbitrary sectors of an unsynced batch. Each shard's part must then be complete or absent."""
        writes = self.some_writes()
        data = bytearray(self.wal.stage(writes))
        for at in range(0, len(data), 128):
            if self.rng.random() < 0.15:
                data[at : at + 128] = self.rng.choice((bytes, self.rng.randbytes))(len(data[at : at + 128]))
        self.wal.write(bytes(data))
        self.restart()
        for write in writes:
            log = self.wal.logs[write.shard]
            tail = held(log)[-len(write.entries) :] if write.entries else []
            if (log.hard.term, log.hard.vote, tail) == (write.hard.term, write.hard.vote, write.entries):
                self.note(write)

    def take_snapshot(self) -> None:
        shard = self.rng.randrange(SHARDS)
        model = self.models[shard]
        if model.last_index > model.point.index:
            index = self.rng.choice((model.point.index + 1, model.last_index))
            model.compact(SnapshotPoint(index, model.term(index)))
            self.wal.logs[shard].point = model.point
            self.wal.compact(shard, index - self.rng.choice((0, 0, 3)))
            if self.rng.random() < 0.8:  # else the node may die before it has made the new segment
                self.wal.write(b"")

    def receive_snapshot(self) -> None:
        shard = self.rng.randrange(SHARDS)
        model = self.models[shard]
        write = write_of(shard, 0, 0, model.hard.term + 1)
        self.wal.write(self.wal.stage([write]))
        self.note(write)
        model.install(SnapshotPoint(model.point.index + self.rng.choice((1, 60)), model.hard.term))
        if self.rng.random() < 0.5:
            self.wal.install(shard, model.point)
        else:  # the node dies between saving it and resetting the log
            self.restart()

    def restart(self) -> None:
        os.close(self.wal._files._file)
        self.wal = open_wal(self.wal.folder, tuple(model.point for model in self.models))

    def check(self) -> None:
        for log, model in zip(self.wal.logs, self.models, strict=True):
            assert held(log, model.point.index) == held(model)
            assert log.last_index == model.last_index
            assert (log.hard.term, log.hard.vote) == (model.hard.term, model.hard.vote)


@pytest.mark.parametrize("seed", range(int(os.environ.get("RAFTLOG_WAL_SEEDS", "6"))))
def test_each_shard_keeps_its_log_through_power_cuts_snapshots_and_restarts(
    tmp_path: Path, seed: int
) -> None:
    shards = Shards(tmp_path, seed)
    steps = (shards.write, shards.take_snapshot, shards.lose_power_in_a_write, shards.receive_snapshot)
    for step in shards.rng.choices(steps, (10, 8, 2, 1), k=200):
        step()
        if shards.rng.random() < 0.5:
            shards.wal.remove_obsolete()
        shards.check()
    assert not (tmp_path / f"{1:016d}.wal").exists()
    shards.wal.close()


def test_segment_stays_while_one_shard_needs_it_and_no_longer(tmp_path: Path) -> None:
    wal = open_wal(tmp_path)
    wal.write(wal.stage([write_of(1, 1, 1), write_of(2, 1, 50)]))
    for first in range(1, 200, 10):
        wal.write(wal.stage([write_of(0, first, 10)]))
    wal.write(wal.stage([write_of(2, 1, 1, term=2)]))  # what it had in the first segment is replaced
    wal.logs[0].point, wal.logs[1].point = SnapshotPoint(200, 1), SnapshotPoint(1, 1)
    assert wal.compact(0, 200) == 0
    assert wal.compact(1, 1) > 10_000


def test_a_shard_with_a_missing_snapshot_is_refused_even_if_its_log_is_empty(tmp_path: Path) -> None:
    wal = open_wal(tmp_path)
    wal.write(wal.stage([write_of(2, 1, 5)]))
    wal.logs[2].point = SnapshotPoint(5, 1)
    wal.compact(2, 5)
    wal.write(b"")
    wal.remove_obsolete()
    with pytest.raises(CorruptError, match="shard 2: entries up to 5 were committed"):
        open_wal(tmp_path)


def test_a_repeated_compaction_does_not_roll_a_new_segment(tmp_path: Path) -> None:
    wal = open_wal(tmp_path)
    wal.write(wal.stage([write_of(0, 1, 5)]))
    wal.logs[0].point = SnapshotPoint(5, 1)
    for rolls in (True, False):
        wal.compact(0, 5)
        assert wal.has_rolled is rolls
        wal.write(b"")


def test_damage_to_one_shards_synced_part_is_refused(tmp_path: Path) -> None:
    wal = open_wal(tmp_path)
    wal.write(wal.stage([write_of(0, 1, 1), write_of(3, 1, 1)]))
    wal.write(wal.stage([write_of(1, 1, 1)]))
    (path,) = tmp_path.glob("*.wal")
    path.write_bytes(path.read_bytes().replace(b"\3" * 30, b"\4" * 30))
    with pytest.raises(CorruptError, match="batch 2 after it is intact"):
        open_wal(tmp_path)


def disk_is_full(*_arguments: object) -> None:
    raise OSError(errno.ENOSPC, "No space left on device")


def test_segment_that_could_not_be_made_leaves_no_gap(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wal = open_wal(tmp_path)
    wal.write(wal.stage([write_of(0, 1, 100), write_of(1, 1, 1)]))
    with monkeypatch.context() as patched:
        patched.setattr(os, "posix_fallocate", disk_is_full)
        wal.logs[0].point = SnapshotPoint(1, 1)
        wal.compact(0, 1)
        with pytest.raises(StorageError, match="cannot create a log segment"):
            wal.write(b"")
    wal.write(wal.stage([write_of(1, 2, 1)]))  # it was gathered before the node stopped
    assert [log.last_index for log in open_wal(tmp_path, (wal.logs[0].point, *NOWHERE[1:])).logs] == [
        100,
        2,
        0,
        0,
    ]


def test_node_stops_when_it_cannot_make_a_segment_after_a_snapshot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    peer = dict(zip(("kafka", "peer", "admin"), (f"127.0.0.1:{port}" for port in free_ports(3)), strict=True))
    settings = {"cluster": "c", "node_id": 1, "data_dir": tmp_path, "profile": "tuned"}
    node = Node(parse({**settings, "peers": [{"id": 1, **peer}]}, "f"), unsafe_no_sync=True)

    async def run() -> None:
        await node.start()
        try:
            shard = node.controller
            assert await comes_true(lambda: shard.core.leads and not shard.core.membership.founding, 60)
            monkeypatch.setattr(os, "posix_fallocate", disk_is_full)
            # Only a snapshot of the entire log starts a segment, and a new leader may still be adding entries.
            for _ in range(60):
                await shard.snapshotter.cover_applied()
                if await comes_true(node.stopped.is_set, 1):
                    break
        finally:
            await node.stop()

    asyncio.run(run())
    assert "cannot create a log segment: No space left" in str(node.failure)


def test_log_of_another_number_of_shards_is_refused(tmp_path: Path) -> None:
    open_wal(tmp_path)
    with pytest.raises(CorruptError, match="written with shards = 4, not 2"):
        open_wal(tmp_path, NOWHERE[:2])


async def submit_all(writer: LogWriter, first: int, events: list[object]) -> None:
    """Have every shard write an entry; note how each ended."""
    done = asyncio.Semaphore(0)

    def told(error: Exception | None) -> None:
        events.append(type(error))
        done.release()

    for shard in range(SHARDS):
        assert not writer.submit(write_of(shard, first, 1), told)
    async with asyncio.timeout(60):
        for _ in range(SHARDS):
            await done.acquire()


@pytest.mark.parametrize("slow_s", [60.0, 0.0], ids=["in place", "in the thread"])
def test_one_fsync_precedes_all_shards_acks_and_none_follows_a_failed_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, slow_s: float
) -> None:
    wal, events = Wal(tmp_path, store=UUID(int=7), node=1, points=NOWHERE), list[object]()

    def sync(_file: int) -> None:
        events.append("sync")
        if events.count("sync") == 3:
            raise OSError(5, "Input/output error")

    async def run() -> None:
        writer = LogWriter(wal, lambda: None)
        for first in range(1, 5):
            await submit_all(writer, first, events)
        writer.close()

    monkeypatch.setattr(os, "fdatasync", sync)
    monkeypatch.setattr(log_writer, "_SLOW_S", slow_s)
    asyncio.run(run())
    assert events == ["sync", *[type(None)] * SHARDS] * 2 + ["sync", *[StorageError] * 2 * SHARDS]
