"""The state machine: the same entries make the same state, on disk and in a snapshot."""

from __future__ import annotations

import asyncio
import resource
import time
from pathlib import Path
from unittest.mock import AsyncMock, Mock
from zlib import crc32

import pytest
import zstandard
from aiokafka.record.default_records import DefaultRecordBatchBuilder

from raftlog.core.types import Entry, Membership, SnapshotPoint
from raftlog.errors import CorruptError, ProtocolError
from raftlog.snapshot import files
from raftlog.snapshot.files import Snapshot, SnapshotFolder
from raftlog.snapshot.transfer import PIECE_BYTES, SnapshotFetcher
from raftlog.store import commands, partition, partition_file, record_batch
from raftlog.store.commands import Outcome
from raftlog.store.state_machine import StateMachine, valid_topic
from raftlog.store.time_search import first_at
from raftlog.turns import Turns


def records(*values: bytes, producer: int = -1, epoch: int = -1, sequence: int = -1) -> bytes:
    builder = DefaultRecordBatchBuilder(2, 0, False, producer, epoch, sequence, 1 << 20)
    for offset, value in enumerate(values):
        builder.append(offset, int(time.time() * 1000), None, value, [])
    return bytes(builder.build())


def entry(data: bytes, index: int = 1, term: int = 3) -> Entry:
    return Entry(term, index, data)


def machine_with_topic(folder: Path, partitions: int = 1) -> StateMachine:
    machine = StateMachine(folder)
    assert machine.apply(entry(commands.create_topic(b"t", partitions))) == Outcome("", 1)
    return machine


def append(machine: StateMachine, *values: bytes, **producer: int) -> Outcome:
    return machine.apply(entry(commands.append(b"t", 0, records(*values, **producer))))


def test_offsets_are_consecutive_and_batches_keep_their_checksum(tmp_path: Path) -> None:
    machine = machine_with_topic(tmp_path)
    assert append(machine, b"a", b"b") == Outcome("", 0)
    assert append(machine, b"c") == Outcome("", 2)
    machine.flush()
    found = machine.partition(b"t", 0)
    assert found is not None
    assert found.end == 3
    data = found.read(1, 1 << 20)
    head = record_batch.parse(data)
    assert (head.base_offset, head.records) == (0, 2), "the batch that holds offset 1"
    second = data[head.size :]
    assert record_batch.check(second).base_offset == 2


@pytest.mark.parametrize("chunk_bytes", [50, 69, 1_000])
def test_restored_files_are_indexed_alike_wherever_their_chunks_end(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, chunk_bytes: int
) -> None:
    machine = machine_with_topic(tmp_path)
    for size in range(0, 3_000, 37):
        append(machine, b"x" * size, b"y")
    monkeypatch.setattr(partition_file, "_CHUNK_BYTES", chunk_bytes)
    again = StateMachine(tmp_path)
    again.restore(machine.state())
    written, restored = (one.topics[b"t"].partitions[0] for one in (machine, again))
    assert restored.end == written.end
    assert all(restored.read(offset, 1) == written.read(offset, 1) for offset in range(written.end))


def test_the_kernel_is_asked_to_write_each_mib_before_a_snapshot_needs_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked = list[Path]()
    monkeypatch.setattr(partition, "start_writeback", asked.append)
    machine = machine_with_topic(tmp_path)
    for _ in range(35):
        append(machine, bytes(100_000))
        machine.flush()
    assert asked == 3 * list(tmp_path.rglob("*.log"))


def test_topic_grows_and_keeps_what_it_holds(tmp_path: Path) -> None:
    machine = machine_with_topic(tmp_path)
    append(machine, b"a")
    (tmp_path / "t" / "1").mkdir()
    (tmp_path / "t" / "1" / f"{0:020d}.log").write_bytes(b"of before a restart")
    assert machine.apply(entry(commands.grow_topic(b"t", 3))) == Outcome("", 1)
    assert machine.apply(entry(commands.grow_topic(b"t", 2))).error == "INVALID_PARTITIONS"
    assert machine.apply(entry(commands.append(b"t", 1, records(b"b")))) == Outcome("", 0)
    again = StateMachine(tmp_path)
    again.restore(machine.state())
    assert [partition.end for _, _, partition in again.each()] == [1, 1, 0]


def test_reads_are_bounded_and_return_complete_batches(tmp_path: Path) -> None:
    machine = machine_with_topic(tmp_path)
    for number in range(500):
        append(machine, b"%d" % number * 100)
    found = machine.partition(b"t", 0)
    assert found is not None
    offset = 0
    while offset < found.end:
        data = found.read(offset, 2000)
        size = at = 0
        while at < len(data):
            head = record_batch.parse(data, at)
            assert head.base_offset == offset
            offset += head.records
            at += head.size
            size += head.size
        assert size <= 2000
    assert len(found.read(7, 1)) == record_batch.parse(found.read(7, 1)).size, "at least one batch"
    assert found.read(found.end, 100) == b""


def test_a_partition_rolls_into_several_files_and_is_restored_from_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(partition, "FILE_BYTES", 3000)
    machine = machine_with_topic(tmp_path)
    for number in range(60):
        append(machine, b"%d" % number * 50)
    state = machine.state()
    for number in range(60, 90):
        append(machine, b"%d" % number * 50)  # behind the snapshot: to be cut
    machine.flush()
    again = StateMachine(tmp_path)
    again.restore(state)
    found = again.partition(b"t", 0)
    assert found is not None
    assert found.end == 60
    assert len(found.pieces()) > 2
    assert again.state() == state
    assert record_batch.parse(found.read(59, 1)).base_offset == 59


def test_damaged_message_is_found_before_it_is_served(tmp_path: Path) -> None:
    machine = machine_with_topic(tmp_path)
    append(machine, b"x" * 500)
    state = machine.state()
    (path,) = tmp_path.rglob("*.log")
    data = bytearray(path.read_bytes())
    data[-1] ^= 1
    path.write_bytes(data)
    with pytest.raises(CorruptError, match="does not match the snapshot"):
        StateMachine(tmp_path).restore(state)


def test_a_resent_batch_is_recognised_when_its_sequence_numbers_wrap(tmp_path: Path) -> None:
    machine = machine_with_topic(tmp_path)
    for _attempt in range(2):
        assert append(machine, b"a", b"b", producer=5, epoch=0, sequence=2**31 - 1) == Outcome("", 0)
    assert append(machine, b"c", producer=5, epoch=0, sequence=1) == Outcome("", 2)


def test_batch_that_is_sent_again_is_not_appended_again(tmp_path: Path) -> None:
    machine = machine_with_topic(tmp_path)
    assert append(machine, b"a", b"b", producer=5, epoch=0, sequence=0) == Outcome("", 0)
    assert append(machine, b"a", b"b", producer=5, epoch=0, sequence=0) == Outcome("", 0)
    assert append(machine, b"c", producer=5, epoch=0, sequence=2) == Outcome("", 2)
    assert append(machine, b"z", producer=5, epoch=0, sequence=9).error == "OUT_OF_ORDER_SEQUENCE_NUMBER"
    state = machine.state()
    again = StateMachine(tmp_path)
    again.restore(state)
    assert append(again, b"c", producer=5, epoch=0, sequence=2) == Outcome("", 2)


def test_malformed_commands_change_nothing(tmp_path: Path) -> None:
    machine = machine_with_topic(tmp_path)
    before = machine.state()
    for data in (b"", b"\x00", b"\x01", b"\x01\x00\x01\x00\x00\x00\x00t", b"\x02\xff\xff", b"\x04abc"):
        assert machine.apply(entry(data)).value == 0
    assert machine.apply(entry(commands.append(b"nope", 0, records(b"x")))).error
    assert machine.state() == before


def test_compare_and_set_writes_only_on_a_match(tmp_path: Path) -> None:
    machine = StateMachine(tmp_path)
    assert machine.apply(entry(commands.kv_cas(b"k", b"old", b"new"))) == Outcome("", 0)
    assert machine.apply(entry(commands.kv_cas(b"k", None, b"1"))) == Outcome("", 1)
    assert machine.apply(entry(commands.kv_cas(b"k", b"1", b"2"))) == Outcome("", 1)
    assert machine.apply(entry(commands.kv_set(b"k", b"3"))) == Outcome("", 1)
    assert machine.registers == {b"k": b"3"}


@pytest.mark.parametrize("name", [b"", b".", b"..", b"a/b", b"a\0", "ü".encode(), b"x" * 250])
def test_a_topic_name_that_is_not_a_valid_file_name_is_rejected(name: bytes, tmp_path: Path) -> None:
    assert not valid_topic(name)
    assert StateMachine(tmp_path).apply(entry(commands.create_topic(name, 1))).error


def test_batch_is_checked_before_it_is_proposed() -> None:
    good = records(b"a", b"b")
    assert record_batch.check(good).records == 2
    for data in (
        good[:-1],
        good + b"x",
        good[:70] + bytes([good[70] ^ 1]) + good[71:],
        good[:16] + b"\1" + good[17:],
    ):
        with pytest.raises(ProtocolError):
            record_batch.check(data)


@pytest.mark.parametrize("codec", ["none", "gzip", "zstd"])
def test_snapshot_survives_its_file_and_a_damaged_one_is_refused(tmp_path: Path, codec: str) -> None:
    folder = SnapshotFolder(tmp_path, keep=3, codec=codec)
    snapshots = [
        Snapshot(SnapshotPoint(index, 2, Membership((1, 2), (), (3,))), {"topics": {}, "at": index})
        for index in (10, 20, 30, 40)
    ]
    for one in snapshots:
        folder.save(one)
    assert [path.name[:16] for path in folder.paths()] == [f"{index:016d}" for index in (20, 30, 40)]
    assert folder.newest() == snapshots[-1]
    path = folder.paths()[-1]
    data = path.read_bytes()
    for damaged in (data[:-1], data[: len(data) // 2], data[:20] + b"\xff" + data[21:], b"", b"rubbish" * 9):
        path.write_bytes(damaged)
        with pytest.raises(CorruptError):
            folder.newest()


def test_unpacking_corrupt_data_raises(monkeypatch: pytest.MonkeyPatch) -> None:
    for codec in ("gzip", "zstd"):
        with pytest.raises(CorruptError):
            files.unpack(b"rubbish", codec)
        assert files.unpack(files.pack(b"x" * 9999, codec), codec) == b"x" * 9999


def test_partitions_may_outnumber_the_open_file_limit(tmp_path: Path) -> None:
    used = len(list(Path("/proc/self/fd").iterdir()))
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    machine = machine_with_topic(tmp_path, 200)
    resource.setrlimit(resource.RLIMIT_NOFILE, (used + 40, hard))
    try:
        for number in range(200):
            assert machine.apply(entry(commands.append(b"t", number, records(b"x")))) == Outcome("", 0)
        machine.flush()
        again = StateMachine(tmp_path, files_open_max=20)
        state = machine.state()
        machine.close()
        again.restore(state)
        for _, number, one in again.each():
            assert record_batch.parse(one.read(0, 100)).records == 1, number
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.parametrize("codec", [0, 1])
def test_a_timestamp_lookup_finds_the_exact_record_without_a_full_scan(tmp_path: Path, codec: int) -> None:
    machine = machine_with_topic(tmp_path)
    times = [1000, 2000, 3000, *(5000 + 10 * number for number in range(3000)), 4000, 90_000]
    for at in range(0, len(times), 3):
        builder = DefaultRecordBatchBuilder(2, codec, False, -1, -1, -1, 1 << 20)
        for offset, timestamp in enumerate(times[at : at + 3]):
            builder.append(offset, timestamp, None, b"x" * 50, [])
        machine.apply(entry(commands.append(b"t", 0, bytes(builder.build()))))

    def find(found: StateMachine, asked: int) -> tuple[int, int]:
        one = found.partition(b"t", 0)
        assert one is not None
        near = one.around(asked)
        if near is None:
            return -1, -1
        assert near.end - near.start < 10_000
        return asyncio.run(first_at(near, asked, Turns()))

    again = StateMachine(tmp_path)
    again.restore(machine.state())
    for asked in (0, 1000, 1500, 2500, 3000, 3001, 4000, 5001, 20_000, 34_990, 34_991, 90_000, 90_001):
        right = next(((offset, time) for offset, time in enumerate(times) if time >= asked), (-1, -1))
        assert find(machine, asked) == find(again, asked) == right, asked


@pytest.mark.parametrize(
    ("codec", "packed"),
    [
        ("gzip", files.pack(bytes(9999), "gzip")),
        ("zstd", files.pack(bytes(9999), "zstd")),
        ("zstd", zstandard.ZstdCompressor(write_content_size=False).compress(bytes(9999))),
    ],
    ids=["gzip", "zstd", "zstd-without-size"],
)
def test_unpacking_stops_at_the_size_limit(codec: str, packed: bytes) -> None:
    assert files.unpack(packed, codec, size_max=9999) == bytes(9999)
    with pytest.raises(CorruptError):
        files.unpack(packed, codec, size_max=9998)


@pytest.mark.parametrize(("topic", "generation"), [("..", 0), ("/etc", 0), ("orders", "/../../x")])
def test_a_foreign_snapshot_cannot_name_files_outside_its_topics(topic, generation) -> None:
    state = {"topics": {topic: [{"pieces": [[0, 0, 0, generation]]}]}}
    data = files.encode(files.Snapshot(SnapshotPoint(1, 1, Membership()), state), "none")
    with pytest.raises(CorruptError, match="cannot be the name"):
        files.decode(data, "the leader's snapshot", size_max=9999)


@pytest.mark.parametrize("leader", ["none", "gzip", "zstd"])
@pytest.mark.parametrize("follower", ["none", "gzip", "zstd"])
async def test_a_follower_pulls_data_in_any_compression(tmp_path: Path, leader: str, follower: str) -> None:
    fetcher = SnapshotFetcher(Mock(), StateMachine(tmp_path), tmp_path, follower, Mock())
    # A chunk of a partition's file may itself look like compressed data.
    for data in (records(b"a"), files.pack(b"a", "gzip"), files.pack(b"a", "zstd")):
        connection = Mock(pull=AsyncMock(return_value=files.pack(data, leader)))
        wanted = partition_file.Piece(0, len(data), crc32(data))
        tail = await fetcher._pull_tail(connection, "t", 0, wanted, partition_file.Piece(0, 0, 0))
        assert tail is not None
        assert tail.path.read_bytes() == data


@pytest.mark.parametrize("kind", ["endless", "gzip", "zstd"])
async def test_a_follower_stops_pulling_an_oversized_snapshot(tmp_path: Path, kind: str) -> None:
    large = files.Snapshot(SnapshotPoint(9, 1), {"registers": {"k": "v" * PIECE_BYTES}})
    answer = bytes(PIECE_BYTES) if kind == "endless" else files.encode(large, kind)
    fetcher = SnapshotFetcher(Mock(), StateMachine(tmp_path), tmp_path, "zstd", Mock(), PIECE_BYTES)
    with pytest.raises(CorruptError, match=r"raise snapshot\.document_bytes_max"):
        await fetcher._pull_snapshot(Mock(pull=AsyncMock(side_effect=[answer, answer])))
