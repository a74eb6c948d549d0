"""Transactions in the state machine: each rule alone, and all of them against a model, with crashes and compaction."""

from __future__ import annotations

import random
from collections import Counter
from pathlib import Path

import pytest
from aiokafka.record.default_records import DefaultRecordBatchBuilder
from aiokafka.record.memory_records import MemoryRecords
from replicated_machines import ReplicatedMachines

from raftlog.node import compactor
from raftlog.store import commands, consumer_groups, transactions
from raftlog.store.consumer_groups import Committed, Group, Member
from raftlog.store.partition import Partition
from raftlog.store.topic import POLICIES
from raftlog.store.transaction_index import TransactionIndex
from raftlog.store.transactions import STALE_CONNECTION, Origin, ProducerEpoch

TIMEOUT_MS, RETENTION_MS = 100, 10_000
HERE = Origin(1, 0)
CREATE = commands.create_topic(b"t", 2, {"segment.bytes": 500, "max.compaction.lag.ms": 1})


class Producer:
    """A transactional producer that has just started. Its methods return the error, "" for none."""

    def __init__(self, log: ReplicatedMachines, name: str = "a", at_ms: int = 0) -> None:
        self.log, self.name, self.at_ms = log, name, at_ms
        self.sequences = Counter[int]()
        self.who = transactions.holder_of(log.apply(self.init(None)))

    def init(self, known: ProducerEpoch | None) -> bytes:
        return transactions.init(self.name, known, self.at_ms, TIMEOUT_MS, 1000 + len(self.log.entries))

    def add(self, *partitions: int, groups: tuple[str, ...] = (), origin: Origin = HERE) -> str:
        places = [("t", number) for number in partitions]
        return self.log.apply(transactions.add(self.name, self.who, self.at_ms, origin, places, groups)).error

    def append(self, partition: int, *values: bytes, key: bytes | None = None) -> str:
        builder = DefaultRecordBatchBuilder(2, 0, True, *self.who, self.sequences[partition], 1 << 20)
        for offset, value in enumerate(values):
            builder.append(offset, 1, key, value, [])
        command = transactions.append(self.name.encode(), b"t", partition, bytes(builder.build()))
        error = self.log.apply(command).error
        self.sequences[partition] += 0 if error else len(values)
        return error

    def send(self, partition: int, *values: bytes, key: bytes | None = None) -> str:
        return self.add(partition) or self.append(partition, *values, key=key)

    def offset(self, offset: int, generation: int = -1, member: str = "") -> str:
        offsets = {("t", 0): Committed(offset, -1, None, 0)}
        command = transactions.commit_offsets(self.name, self.who, "g", generation, member, offsets)
        return self.log.apply(command).error

    def end(self, *, commit: bool, origin: Origin = HERE) -> str:
        return self.log.apply(transactions.end(self.name, self.who, self.at_ms, origin, commit=commit)).error


@pytest.fixture
def log(tmp_path: Path) -> ReplicatedMachines:
    return ReplicatedMachines(tmp_path, CREATE)


def committed(partition: Partition, offset: int = 0, bytes_max: int = 1 << 20) -> dict[int, bytes]:
    """Return the values by offset as a read_committed consumer sees them, by the rules of Kafka's own."""
    seen, offset = dict[int, bytes](), max(offset, partition.start)
    while offset < partition.stable:
        data, listed = partition.transactions.for_read_committed(
            partition.read(offset, bytes_max), partition.stable
        )
        assert data, "a consumer would ask again and again"
        batches, aborted = MemoryRecords(data), set[int]()
        while batches.has_next():
            batch = batches.next_batch()
            assert batch.validate_crc()
            while listed and listed[0][1] < batch.next_offset:
                aborted.add(listed.pop(0)[0])
            if batch.is_control_batch:
                if next(batch).key == b"\0\0\0\0":
                    aborted.discard(batch.producer_id)
            elif not (batch.is_transactional and batch.producer_id in aborted):
                seen |= {one.offset: one.value for one in batch if one.offset >= offset}
            offset = batch.next_offset
    return seen


def values(log: ReplicatedMachines) -> list[list[bytes]]:
    return [list(committed(partition).values()) for _, _, partition in log.follower.each()]


def offset_of(log: ReplicatedMachines) -> int | None:
    group = log.follower.consumers.groups.get("g")
    return group.offsets["t", 0].offset if group and group.offsets else None


@pytest.mark.parametrize("commit", [True, False])
def test_one_entry_decides_all_partitions_and_offsets(commit: bool, log: ReplicatedMachines) -> None:
    one = Producer(log)
    assert not (one.send(0, b"x") or one.send(1, b"y") or one.add(groups=("g",)) or one.offset(7))
    log.take_snapshot()
    log.crash()
    assert (values(log), offset_of(log)) == ([[], []], None)
    assert log.follower.transactions.unstable("g") == {("t", 0)}
    assert not one.end(commit=commit)
    assert (values(log), offset_of(log)) == (([[b"x"], [b"y"]], 7) if commit else ([[], []], None))
    assert not log.follower.transactions.unstable("g")
    assert not one.end(commit=commit), "it may be sent again"
    assert one.end(commit=not commit) == "INVALID_TXN_STATE"
    assert log.partition.stable == log.partition.end == 2


def test_consumers_wait_at_the_oldest_open_transaction(log: ReplicatedMachines) -> None:
    slow, quick = Producer(log), Producer(log, "b")
    assert not (slow.send(0, b"slow") or quick.send(0, b"quick") or quick.end(commit=True))
    assert log.partition.stable == 0
    assert not slow.end(commit=False)
    assert values(log) == [[b"quick"], []]


def test_nothing_is_written_outside_a_transaction_so_none_can_hang(log: ReplicatedMachines) -> None:
    one = Producer(log)
    assert one.append(0, b"early") == one.offset(1) == "INVALID_TXN_STATE"
    assert not one.add(1)
    assert one.append(0, b"elsewhere") == one.offset(1) == "INVALID_TXN_STATE"
    assert not one.end(commit=False)
    assert one.append(1, b"late") == "INVALID_TXN_STATE"
    assert [partition.end for _, _, partition in log.follower.each()] == [0, 0]


def test_a_successor_aborts_what_is_open_and_fences_the_zombie(log: ReplicatedMachines) -> None:
    zombie = Producer(log)
    assert not (zombie.send(0, b"zombie") or zombie.add(groups=("g",)))
    successor = Producer(log)
    assert not successor.send(0, b"successor")
    refusals = {zombie.add(0), zombie.append(0, b"x"), zombie.offset(1), zombie.end(commit=True)}
    assert refusals == {log.apply(zombie.init(zombie.who)).error} == {"INVALID_PRODUCER_EPOCH"}
    assert not successor.end(commit=True)
    assert values(log) == [[b"successor"], []]


def test_asking_twice_for_the_next_epoch_gives_it_once(log: ReplicatedMachines) -> None:
    one = Producer(log)
    first, again = (transactions.holder_of(log.apply(one.init(one.who))) for _ in range(2))
    assert first == again == one.who._replace(epoch=1)


def test_a_producer_gets_a_new_id_when_its_epochs_run_out(
    log: ReplicatedMachines, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(transactions, "EPOCH_MAX", 2)
    first, second, third = (Producer(log) for _ in range(3))
    assert [one.who.epoch for one in (first, second, third)] == [0, 1, 0]
    assert first.add(0) == "INVALID_PRODUCER_ID_MAPPING"


def test_a_transaction_that_times_out_is_aborted_and_cannot_go_on(log: ReplicatedMachines) -> None:
    one = Producer(log)
    assert not one.send(0, b"x")
    log.apply(transactions.expire(TIMEOUT_MS - 1, RETENTION_MS))
    assert log.partition.stable == 0
    log.apply(transactions.expire(TIMEOUT_MS, RETENTION_MS))
    assert (log.partition.stable, values(log)) == (2, [[], []])
    assert one.send(1, b"the rest") == one.end(commit=True) == "INVALID_PRODUCER_EPOCH"
    log.apply(transactions.expire(TIMEOUT_MS + RETENTION_MS, RETENTION_MS))
    assert not log.follower.transactions.ids


def test_a_delayed_end_does_not_end_the_next_transaction(log: ReplicatedMachines) -> None:
    one, abandoned = Producer(log), Origin(2, len(log.entries))
    assert not one.add(0, origin=abandoned)
    assert not (one.end(commit=True, origin=HERE._replace(applied=len(log.entries))) or one.send(0, b"half"))
    assert one.end(commit=True, origin=abandoned) == STALE_CONNECTION.error
    assert not one.end(commit=False, origin=Origin(3, len(log.entries)))
    assert values(log) == [[], []]


def test_offsets_of_a_member_that_has_lost_its_place_are_refused(log: ReplicatedMachines) -> None:
    member = Member("m", None, "", "", 1, 1, ())
    log.apply(consumer_groups.begin("g", Group(generation=2, members={"m": member}), 0))
    one = Producer(log)
    assert not one.add(groups=("g",))
    assert [one.offset(1, 1, "m"), one.offset(1, 2, "other")] == ["ILLEGAL_GENERATION", "UNKNOWN_MEMBER_ID"]
    assert not (one.offset(1, 2, "m") or one.offset(2))


def test_a_deleted_topic_is_removed_from_open_transactions(log: ReplicatedMachines) -> None:
    one = Producer(log)
    assert not (one.send(0, b"x") or one.add(groups=("g",)) or one.offset(7))
    log.apply(commands.delete_topic(b"t"))
    assert one.add(0) == one.offset(8) == "UNKNOWN_TOPIC_OR_PARTITION"
    log.apply(CREATE)
    assert one.append(0, b"y") == "INVALID_TXN_STATE"
    assert not one.end(commit=True)
    assert (log.partition.end, offset_of(log)) == (0, None)


def test_state_is_bounded(log: ReplicatedMachines, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transactions, "IDS_MAX", 2)
    monkeypatch.setattr(transactions, "INCLUDED_MAX", 3)
    one, other = Producer(log), Producer(log, "b")
    assert log.apply(transactions.init("c", None, 0, 1, 1)).error == "POLICY_VIOLATION"
    assert not one.add(0, 1, groups=("g",))
    log.take_snapshot()
    log.crash()
    assert one.offset(1) == other.add(0) == "POLICY_VIOLATION"
    assert not (one.end(commit=False) or other.add(0, 1, groups=("g",)))


class Model:
    """Three producers, and what they have written to partition 0: each offset's key, value and fate."""

    def __init__(self, seed: int, folder: Path) -> None:
        self.rng, self.log = random.Random(seed), ReplicatedMachines(folder, CREATE)
        self.log.apply(commands.configure_topic(b"t", {"cleanup.policy": POLICIES["compact"]}))
        self.producers = {name: Producer(self.log, name) for name in "abc"}
        self.open: dict[str, dict[int, tuple[bytes, bytes]]] = {}
        self.committed: dict[int, tuple[bytes, bytes]] = {}

    def end(self, name: str) -> None:
        written, chance = self.open.pop(name), self.rng.random()
        if chance < 0.2:
            self.producers[name] = Producer(self.log, name)
        else:
            assert not self.producers[name].end(commit=chance > 0.5)
            self.committed |= written if chance > 0.5 else {}

    def step(self) -> bool:
        rng, log = self.rng, self.log
        name, chance, end = rng.choice("abc"), rng.random(), log.partition.end
        if chance < 0.45:
            key, sent = b"%d" % rng.randrange(8), [b"%d" % (end + n) for n in range(rng.randint(1, 3))]
            assert not self.producers[name].send(0, *sent, key=key)
            self.open.setdefault(name, {}).update({int(value): (key, value) for value in sent})
        elif chance < 0.8 and name in self.open:
            self.end(name)
        elif 0.8 < chance < 0.86:
            log.take_snapshot()
        elif 0.86 < chance < 0.92:
            for index in sorted(log.partition.folder.glob("*.index")):
                if rng.random() < 0.3:
                    index.unlink()  # none is synced
            log.crash()
        elif 0.92 < chance < 0.94:
            log.apply(commands.delete_records(b"t", 0, rng.randint(0, end)))
        self.check(rng.randint(0, end))
        return rng.random() < 0.9

    def check(self, start: int) -> None:
        partition = self.log.partition
        stable = min((min(written) for written in self.open.values()), default=partition.end)
        assert partition.stable == max(stable, partition.start)
        seen = committed(partition, start, self.rng.choice([1, 300, 1 << 20]))
        due = {
            at: self.committed[at]
            for at in sorted(self.committed)
            if max(start, partition.start) <= at < stable
        }
        assert set(dict(due.values()).values()) <= set(seen.values()), "each key's last value stays"
        assert seen.keys() <= due.keys(), "nothing aborted or open is seen"


def exercise(seed: int, folder: Path) -> None:
    model = Model(seed, folder)
    for now_ms in range(1, 120):
        model.step()
        if now_ms % 8 == 0:
            model.log.compact(now_ms, model.step)
    for name in list(model.open):
        model.end(name)
    for now_ms in range(200, 230):
        model.log.compact(now_ms)
    model.check(0)
    partition = model.log.partition
    assert sum(piece.length for piece in partition.pieces()) < 1500, "markers and aborted records go too"
    assert vars(partition.transactions) == vars(TransactionIndex())


@pytest.fixture(autouse=True)
def small_passes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(compactor, "KEYS_MAX", 6)
    monkeypatch.setattr("raftlog.store.partition._UNSAVED_BYTES", 150)


@pytest.mark.parametrize("seed", range(5))
def test_consumers_see_what_was_committed_and_nothing_else(seed: int, tmp_path: Path) -> None:
    exercise(seed, tmp_path)


def test_compaction_that_forgets_what_was_aborted_is_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(compactor, "with_only", lambda batch, kept: batch)
    with pytest.raises(AssertionError, match=r"nothing aborted|last value"):
        exercise(0, tmp_path)
