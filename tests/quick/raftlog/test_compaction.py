"""Compaction against a list of all that was written, with passes that are cut short and nodes that crash."""

from __future__ import annotations

import random
from pathlib import Path

import pytest
from aiokafka.record.default_records import DefaultRecordBatch, DefaultRecordBatchBuilder
from replicated_machines import ReplicatedMachines

from raftlog.node import compactor
from raftlog.store import commands, record_batch
from raftlog.store.topic import POLICIES

Pair = tuple[bytes | None, bytes | None]
TOMBSTONE_MS = 10
SETTINGS = {"segment.bytes": 600, "delete.retention.ms": TOMBSTONE_MS, "max.compaction.lag.ms": 1}
CREATE = commands.create_topic(b"t", 1, {**SETTINGS, "cleanup.policy": POLICIES["compact"]})


def batch(pairs: list[Pair], codec: int = 0) -> bytes:
    builder = DefaultRecordBatchBuilder(2, codec, False, -1, -1, -1, 1 << 20)
    for offset, (key, value) in enumerate(pairs):
        builder.append(offset, 1, key, value, [])
    return bytes(builder.build())


class Log(ReplicatedMachines):
    """A log with one compacted partition."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder, CREATE)

    def append(self, data: bytes) -> None:
        assert not self.apply(commands.append(b"t", 0, data)).error

    def read(self, offset: int = 0) -> dict[int, Pair]:
        """Return the records by offset, as a client's decoder sees them."""
        seen, offset = dict[int, Pair](), max(offset, self.partition.start)
        while offset < self.partition.end:
            decoded = DefaultRecordBatch(self.partition.read(offset, 1))
            assert decoded.validate_crc()
            seen |= {one.offset: (one.key, one.value) for one in decoded if one.offset >= offset}
            offset = decoded.next_offset
        return seen


def table(records: dict[int, Pair]) -> dict[int, Pair]:
    """Return the records that must stay: those without a key, and each key's last unless it is a tombstone."""
    last = {key: offset for offset, (key, _) in records.items()}
    return {
        at: (key, value)
        for at, (key, value) in records.items()
        if key is None or (last[key] == at and value is not None)
    }


def exercise(seed: int, folder: Path) -> None:
    rng, log, written = random.Random(seed), Log(folder), list[Pair]()

    def expected() -> dict[int, Pair]:
        return table({at: pair for at, pair in enumerate(written) if at >= log.partition.start})

    def disturb() -> bool:
        chance = rng.random()
        if chance < 0.3:
            keys = rng.choices([None, b"", *(b"%d" % key for key in range(12))], k=rng.randint(1, 5))
            pairs = [(key, rng.choice([None, b"", b"%d," % len(written) * 20])) for key in keys]
            written.extend(pairs)
            log.append(batch(pairs, rng.randrange(5)))
        elif chance < 0.4:
            log.take_snapshot()
        elif chance < 0.5:
            log.crash()
        elif chance < 0.52:
            log.apply(commands.delete_records(b"t", 0, rng.randint(0, len(written))))
        seen = log.read()
        assert all(written[at] == pair for at, pair in seen.items())
        assert table(seen) == expected()
        return chance < 0.9

    for now_ms in range(1, 60):
        disturb()
        if now_ms % 3 == 0:
            log.compact(now_ms, disturb)
    for now_ms in range(100, 1000, TOMBSTONE_MS):
        log.compact(now_ms)
    log.take_snapshot()
    assert log.read() == expected()
    assert len({path.stem for path in log.partition.folder.iterdir()}) == len(log.partition.pieces())
    log.crash()
    assert log.partition.end == len(written)


@pytest.fixture(autouse=True)
def small_bounds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(compactor, "KEYS_MAX", 6)
    monkeypatch.setattr(compactor, "CHUNK_BYTES", 150)


@pytest.mark.parametrize("seed", range(4))
def test_compaction_keeps_only_each_keys_last_value(seed: int, tmp_path: Path) -> None:
    exercise(seed, tmp_path)


def test_tombstone_that_goes_before_its_value_is_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("raftlog.store.topic.Topic.expired_tombstones_end", lambda *_: 1 << 60)
    with pytest.raises(AssertionError):
        for seed in range(10):
            exercise(seed, tmp_path / str(seed))


def test_tombstone_stays_for_its_retention_and_an_idle_topic_costs_nothing(tmp_path: Path) -> None:
    log = Log(tmp_path)
    log.append(batch([(b"k", b"v"), (b"k", None)]))
    log.compact(100)
    log.append(batch([(b"other", b"v")]))
    log.compact(100 + TOMBSTONE_MS - 1)
    assert list(log.read()) == [1, 2]
    log.compact(100 + TOMBSTONE_MS)
    assert list(log.read()) == [2]
    log.compact(10_000, lambda: pytest.fail("there is nothing to do"))


@pytest.mark.parametrize("codec", range(8))
def test_unreadable_batch_stays_and_so_do_tombstones_behind_it(codec: int, tmp_path: Path) -> None:
    log, junk = Log(tmp_path), bytearray(batch([(b"k", b"v" * 30)]))
    junk[22], junk[record_batch.HEAD_BYTES :] = codec, b"\xff" * (len(junk) - record_batch.HEAD_BYTES)
    log.append(bytes(junk))
    log.append(batch([(b"k", b"v"), (b"k", None)]))
    log.compact(100)
    log.compact(200)
    assert log.partition.read(0, 1)[16:] == junk[16:]
    assert log.read(1) == {2: (b"k", None)}


def test_damage_on_the_leaders_disk_does_not_spread(tmp_path: Path) -> None:
    log = Log(tmp_path)
    log.append(batch([(b"k", b"old"), (b"k", b"sound")]))
    log.leader.flush()
    (path,) = log.leader.folder.rglob("*.log")
    path.write_bytes(path.read_bytes().replace(b"sound", b"wrong"))
    log.compact(100)
    assert log.read()[1] == (b"k", b"sound")


@pytest.mark.parametrize("steps", range(3))
@pytest.mark.parametrize(
    "change",
    [[commands.delete_topic(b"t"), CREATE], [commands.configure_topic(b"t", {"cleanup.policy": None})]],
)
def test_pass_ends_when_its_topic_is_replaced_or_no_longer_compacted(
    change: list[bytes], steps: int, tmp_path: Path
) -> None:
    log, twice = Log(tmp_path), batch([(b"k", b"1"), (b"k", b"2")])
    log.append(twice)

    def interfere() -> bool:
        if len(log.entries) == 2 + steps:
            for command in change:
                log.apply(command)
            log.append(twice)
        return True

    log.compact(100, interfere)
    assert len(log.read()) == log.partition.end


@pytest.mark.parametrize(("policy", "start"), [("compact", 0), ("compact,delete", 1)])
def test_retention_applies_only_with_delete(policy: str, start: int, tmp_path: Path) -> None:
    log = Log(tmp_path)
    log.append(batch([(b"k", b"v")]))
    log.apply(commands.configure_topic(b"t", {"retention.ms": 1, "cleanup.policy": POLICIES[policy]}))
    log.apply(commands.expire_records(100))
    assert log.partition.start == start


def test_compacted_gaps_do_not_trigger_retention_or_empty_reads(tmp_path: Path) -> None:
    log = Log(tmp_path)
    for _ in range(12):
        log.append(batch([(b"key", b"value" * 40)]))
    log.compact(100)
    assert min(log.read()) > 0 == log.partition.start_by_time(1)
    assert list(DefaultRecordBatch(log.partition.read(0, 1)))


def test_a_batch_that_compaction_would_enlarge_is_kept(tmp_path: Path) -> None:
    log, noise = Log(tmp_path), random.Random(1).randbytes(33 << 10)
    log.append(swelling := batch([(b"a", b"old"), (b"a", noise * 30)], codec=3))
    log.append(batch([(b"b", b"")]))
    log.compact(100)
    assert len(log.partition.read(0, 1)) == len(swelling)
