"""Retention agrees with a reference list on kept records and timestamp lookups, also after a crash."""

from __future__ import annotations

import asyncio
import json
import random
import shutil
from pathlib import Path

import pytest
from aiokafka.record.default_records import DefaultRecordBatchBuilder

from raftlog.core.types import Entry
from raftlog.store import commands, record_batch
from raftlog.store.state_machine import StateMachine
from raftlog.store.time_search import first_at
from raftlog.turns import Turns


def batch(times_ms: list[int]) -> bytes:
    builder = DefaultRecordBatchBuilder(2, 0, False, -1, -1, -1, 1 << 20)
    for offset, at_ms in enumerate(times_ms):
        builder.append(offset, at_ms, None, b"x" * 1000, [])
    return commands.append(b"t", 0, bytes(builder.build()))


def applied(machine: StateMachine, *entries: bytes) -> StateMachine:
    for data in entries:
        assert not machine.apply(Entry(1, 1, data)).error
    return machine


@pytest.mark.parametrize("seed", range(10))
def test_retention_deletes_only_eligible_records_and_survives_a_crash(seed: int, tmp_path: Path) -> None:
    rng = random.Random(seed)
    create = commands.create_topic(b"t", 1, {"segment.bytes": 20_000, "retention.ms": 30})
    machine = applied(StateMachine(tmp_path), create)
    snapshot, log = json.dumps(machine.state()), list[bytes]()
    times: list[int] = []
    for now in range(100, 300):
        start, chance, entries = machine.topics[b"t"].partitions[0].start, rng.random(), []
        if chance < 0.7:
            times += (added := [now + rng.randint(-20, 20) for _ in range(rng.randint(1, 4))])
            entries = [batch(added)]
        elif chance < 0.8:
            entries = [commands.expire_records(now)]
        elif chance < 0.85:
            offset = min(len(times), rng.randint(0, len(times) + 20))
            start, entries = max(start, offset), [commands.delete_records(b"t", 0, offset)]
        elif chance < 0.86:
            start, times, entries = 0, [], [commands.delete_topic(b"t"), create]
        elif chance < 0.93:
            snapshot, log = json.dumps(machine.state()), []
            while machine.garbage:
                path = machine.garbage.pop(0)
                path.unlink() if path.is_file() else shutil.rmtree(path, ignore_errors=True)
            assert len(list(tmp_path.rglob("*.log"))) == len(machine.topics[b"t"].partitions[0].pieces())
        else:
            before = machine.state()
            machine.restore(json.loads(snapshot))
            assert applied(machine, *log).state() == before
        log += entries
        kept = applied(machine, *entries).topics[b"t"].partitions[0]
        assert start <= kept.start <= kept.end == len(times)
        assert all(at_ms < now - 30 for at_ms in times[start : kept.start]), "nothing young has expired"
        if entries == [commands.expire_records(now)] and kept.start > start:
            assert max(times[kept.start : kept.start + 13], default=now) >= now - 30, (
                "and little that is old stays"
            )
        if kept.start < kept.end:
            head = record_batch.parse(kept.read(kept.start, 1))
            assert 0 <= kept.start - head.base_offset <= head.last_delta
        asked = now + rng.randint(-40, 20)
        near = kept.around(asked)
        first = next((offset for offset in range(kept.start, kept.end) if times[offset] >= asked), -1)
        assert (-1 if near is None else asyncio.run(first_at(near, asked, Turns()))[0]) == first
    machine.close()


@pytest.mark.parametrize(
    ("settings", "at_ms", "start"),
    [
        ({}, 5, 0),
        ({"retention.ms": 1}, 5, 10),
        ({"retention.ms": 1}, -1, 0),
        ({"retention.bytes": 2500}, 5, 7),
    ],
)
def test_retention_is_as_configured(settings: dict[str, int], at_ms: int, start: int, tmp_path: Path) -> None:
    create, configure = (
        commands.create_topic(b"t", 1, {"segment.bytes": 1}),
        commands.configure_topic(b"t", settings),
    )
    machine = applied(
        StateMachine(tmp_path), create, *[batch([at_ms])] * 10, configure, commands.expire_records(100)
    )
    assert machine.topics[b"t"].partitions[0].start == len(machine.garbage) == start
    assert all(path.exists() for path in machine.garbage), "the last snapshot may name them"
    assert machine.apply(Entry(1, 1, commands.delete_records(b"t", 0, 11))).error == "OFFSET_OUT_OF_RANGE"
    machine.close()
