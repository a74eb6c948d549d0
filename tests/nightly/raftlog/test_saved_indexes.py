"""A start takes the files' saved indexes and leaves the messages unread, yet serves none that is damaged."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from replicated_machines import ReplicatedMachines

from outlast._internal.systems.kafka.wire import record_batch
from raftlog.errors import CorruptError
from raftlog.node.scrubber import scrub
from raftlog.store import commands
from raftlog.store.partition import Partition
from raftlog.store.time_search import first_at
from raftlog.turns import Turns

MIB = 1 << 20
MESSAGE_BYTES = 20_000
A_FILE = 105
"""The number of messages in one file."""


def write(log: ReplicatedMachines, count: int) -> None:
    for _ in range(count):
        at_ms = 1000 + log.partition.end
        log.apply(commands.append(b"t", 0, record_batch(os.urandom(MESSAGE_BYTES), at_ms)))


@pytest.fixture
def log(tmp_path: Path) -> ReplicatedMachines:
    """Two full files, and a third whose index lacks its last messages. A few more messages follow the snapshot."""
    log = ReplicatedMachines(tmp_path, commands.create_topic(b"t", 1, {"segment.bytes": 2 * MIB}))
    for count in (2 * A_FILE + 60, 5):
        write(log, count)
        log.take_snapshot()
    write(log, 5)
    log.leader.flush()
    log.follower.flush()
    return log


def first(log: ReplicatedMachines, suffix: str) -> Path:
    return min(log.partition.folder.glob(f"*{suffix}"))


def flipped(data: bytes, at: int) -> bytes:
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


def offset_at(partition: Partition, at_ms: int) -> int:
    stretch = partition.around(at_ms)
    assert stretch is not None
    return asyncio.run(first_at(stretch, at_ms, Turns()))[0]


def known(partition: Partition) -> list[Any]:
    """Return the metadata of its files, except what depends on the node or on how they were read."""
    same: dict[str, Any] = dict.fromkeys(("path", "dirty", "chunks", "unverified", "saved"))
    return [replace(file, **same) for file in partition._files]


def test_a_start_reads_only_what_no_index_covers(
    log: ReplicatedMachines, monkeypatch: pytest.MonkeyPatch
) -> None:
    sizes, pread = list[int](), os.pread

    def counted(descriptor: int, size: int, place: int) -> bytes:
        sizes.append(len(data := pread(descriptor, size, place)))
        return data

    monkeypatch.setattr(os, "pread", counted)
    log.crash()
    assert 5 * MESSAGE_BYTES < sum(sizes) < 6 * MESSAGE_BYTES
    written = log.leader.topics[b"t"].partitions[0]
    assert known(log.partition) == known(written)
    assert all(log.partition.read(offset, 1) == written.read(offset, 1) for offset in range(written.end))
    assert log.partition.unverified() == []


@pytest.mark.parametrize(
    "spoil",
    [lambda _: b"", lambda data: data[:-3], lambda data: data[:-8], lambda data: flipped(data, 200)],
    ids=["empty", "torn", "short", "flipped"],
)
def test_a_corrupt_index_is_rebuilt(log: ReplicatedMachines, spoil: Callable[[bytes], bytes]) -> None:
    index = first(log, ".index")
    index.write_bytes(spoil(index.read_bytes()))
    for unread in (2, 3):
        log.crash()
        assert len(log.partition.unverified()) == unread
        assert known(log.partition) == known(log.leader.topics[b"t"].partitions[0])


@pytest.mark.parametrize(
    "ask", [lambda one: one.read(50, 1), lambda one: offset_at(one, 1050)], ids=["by offset", "by time"]
)
def test_damage_is_found_before_it_is_served_and_then_at_the_start(
    log: ReplicatedMachines, ask: Callable[[Partition], object]
) -> None:
    file = first(log, ".log")
    file.write_bytes(flipped(file.read_bytes(), int(50.5 * MESSAGE_BYTES)))
    log.crash()
    assert log.partition.read(0, 1) and log.partition.read(90, 1)
    with pytest.raises(CorruptError, match=file.name):
        ask(log.partition)
    with pytest.raises(CorruptError, match=file.name):
        log.crash()


def test_a_search_by_time_verifies_only_what_it_reads(log: ReplicatedMachines) -> None:
    log.apply(commands.delete_records(b"t", 0, 20))
    log.crash()
    file = log.partition.unverified()[0]
    before = len(file.unverified)
    assert offset_at(log.partition, 0) == 20
    assert before - len(file.unverified) in (1, 2)


def test_an_install_keeps_what_was_verified_and_what_the_scrubber_verifies_later(
    log: ReplicatedMachines,
) -> None:
    log.crash()
    *early, late = log.follower.unverified()
    asyncio.run(scrub(early, lambda error: pytest.fail(error.message)))
    log.follower.become(log.follower.successor(log.follower.state()))
    assert [file.path for file in log.follower.unverified()] == [late.path]
    asyncio.run(scrub([late], lambda error: pytest.fail(error.message)))
    assert log.follower.unverified() == []


def test_an_index_that_can_be_neither_read_nor_written_costs_only_time(log: ReplicatedMachines) -> None:
    (index := first(log, ".index")).unlink()
    index.mkdir()
    log.crash()
    assert len(log.partition.unverified()) == 2


def test_a_file_that_is_too_short_is_refused_at_the_start(log: ReplicatedMachines) -> None:
    os.truncate(first(log, ".log"), MIB)
    with pytest.raises(CorruptError, match="does not match the snapshot"):
        log.crash()


def test_an_index_is_deleted_with_its_file(log: ReplicatedMachines) -> None:
    log.apply(commands.delete_records(b"t", 0, -1))
    log.take_snapshot()
    assert list(log.partition.folder.iterdir()) == []
