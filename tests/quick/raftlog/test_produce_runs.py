"""Pipelined Produce requests share a log entry transparently, and waiting producers share an fsync."""

from __future__ import annotations

import asyncio
import struct
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from aiokafka.record.default_records import DefaultRecordBatchBuilder
from kafka_requests import errors, found, request
from kio.index import load_response_schema
from kio.serial import entity_reader

from raftlog.config import parse, split_address
from raftlog.core.types import Entry
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.server import KafkaServer
from raftlog.node import ready_loop
from raftlog.node.catalog import comes_true
from raftlog.node.node import Node
from raftlog.store import commands
from raftlog.store.state_machine import StateMachine
from raftlog.store.topic import SEGMENT_BYTES
from raftlog.store.versions import NEWEST, Version
from raftlog.testing.local_cluster import free_ports


def batch(records: int = 1, size: int = 1, at_ms: int = 1, sequence: int = -1) -> bytes:
    """Return a batch; with a sequence number it is that of an idempotent producer."""
    producer = -1 if sequence < 0 else 7
    builder = DefaultRecordBatchBuilder(2, 0, False, producer, min(0, producer), sequence, 1 << 20)
    for offset in range(records):
        builder.append(offset, at_ms, None, b"x" * size, [])
    return bytes(builder.build())


def produce(records: bytes, partition: int = 0, version: int = 8) -> bytes:
    values = {
        "name": "t",
        "index": partition,
        "acks": -1,
        "timeout": timedelta(minutes=1),
        "records": records,
    }
    return request("produce", version, transactional_id=None, **values)


@asynccontextmanager
async def serving(folder: Path) -> AsyncIterator[KafkaBroker]:
    own = dict(zip(("kafka", "peer", "admin"), (f"127.0.0.1:{port}" for port in free_ports(3)), strict=True))
    settings = {"cluster": "c", "node_id": 1, "data_dir": folder, "profile": "tuned"}
    node = Node(parse({**settings, "peers": [{"id": 1, **own}]}, "test"), unsafe_no_sync=True)
    await node.start()
    server = KafkaServer(KafkaBroker(node))
    await server.start()
    try:
        core = node.controller.core
        assert await comes_true(lambda: node.version.needed == NEWEST and not core.membership.founding, 60)
        assert not (await server.broker.propose(commands.create_topic(b"t", 2), 60)).error
        yield server.broker
    finally:
        await node.stop()
        await server.close()


async def pipeline(broker: KafkaBroker, requests: Iterable[bytes]) -> tuple[list[Any], int]:
    """Send requests in one write; return the offset or error of each, and how many entries they became."""
    sent = [one[:8] + number.to_bytes(4) + one[12:] for number, one in enumerate(requests)]
    reader, writer = await asyncio.open_connection(*split_address(broker.listen))
    before, answers = broker.node.controller.core.last_index, list[Any]()
    writer.write(b"".join(sent))
    for one in sent:
        data = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
        assert data[:4] == one[8:12], "in the order asked"
        kind = load_response_schema(*struct.unpack_from(">hh", one, 4))
        response, size = entity_reader(kind)(memoryview(data), 4)
        assert 4 + size == len(data)
        answers += errors(response) or found(response, "base_offset")
    writer.close()
    return answers, broker.node.controller.core.last_index - before


async def next_turn() -> None:
    turned = asyncio.Event()
    asyncio.get_running_loop().call_soon(turned.set)
    await turned.wait()


DAMAGED = batch()[:-1] + b"\xff"
CASES = {
    "alike": ([produce(batch(records)) for records in (1, 3, 2, 1)], [0, 1, 4, 6], 1),
    "old-version": ([produce(batch(), version=3)] * 2, [0, 1], 1),
    "two-versions": ([produce(batch(), version=version) for version in (5, 5, 8)], [0, 1, 2], 2),
    "two-partitions": ([produce(batch(), number) for number in (0, 0, 1, 1, 0)], [0, 1, 0, 1, 2], 3),
    "damaged": (
        [produce(one) for one in (batch(), batch(), DAMAGED, batch(), batch())],
        [0, 1, "CORRUPT_MESSAGE", 2, 3],
        2,
    ),
    "idempotent": (
        [produce(batch(sequence=sequence)) for sequence in (-1, 0, 0, 5, -1)],
        [0, 1, 1, "OUT_OF_ORDER_SEQUENCE_NUMBER", 2],
        5,
    ),
    "no-partition": ([produce(batch(), 9)] * 2, ["UNKNOWN_TOPIC_OR_PARTITION"] * 2, 0),
}


@pytest.mark.parametrize("case", CASES)
def test_each_request_is_answered_as_if_it_had_come_alone(tmp_path: Path, case: str) -> None:
    requests, answers, entries = CASES[case]

    async def run() -> None:
        async with serving(tmp_path) as broker:
            assert await pipeline(broker, requests) == (answers, entries)
            assert broker.traffic.produced >= sum(part.end for *_, part in broker.machine.each())

    asyncio.run(run())


def test_a_long_pipeline_is_cut_into_runs_of_bounded_length(tmp_path: Path) -> None:
    async def run() -> None:
        async with serving(tmp_path) as broker:
            answers, entries = await pipeline(broker, [produce(batch())] * 1_500)
            assert answers == list(range(1_500))
            assert 2 <= entries < 100

    asyncio.run(run())


def test_requests_are_not_merged_while_a_member_is_too_old_to_apply_them(tmp_path: Path) -> None:
    async def run() -> None:
        async with serving(tmp_path) as broker:
            broker.node.version.own = broker.node.version.needed = Version.GUARDED
            assert await pipeline(broker, [produce(batch())] * 3) == ([0, 1, 2], 3)

    asyncio.run(run())


def test_a_run_leaves_the_same_files_as_its_batches_one_by_one(tmp_path: Path) -> None:
    batches = [batch(1 + number % 3, 40 * number, at_ms=number * 7 % 50) for number in range(100)]
    ways = {
        "run": [commands.append_many(b"t", 0, part) for part in (batches[:30], batches[30:])],
        "single": [commands.append(b"t", 0, one) for one in batches],
    }
    states = []
    for way, appends in ways.items():
        machine = StateMachine(tmp_path / way)
        for command in (commands.create_topic(b"t", 1, {SEGMENT_BYTES: 64 << 10}), *appends):
            assert not machine.apply(Entry(3, 1, command)).error
        partition = machine.topics[b"t"].partitions[0]
        assert len(partition.pieces()) > 3
        states.append((machine.state(), [partition.start_by_time(at_ms) for at_ms in range(50)]))
    assert states[0] == states[1]


def test_group_commit_waits_a_bounded_time_for_recent_concurrent_proposals(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        async with serving(tmp_path) as broker:
            loop = broker.node.controller.ready_loop

            async def write(after_turns: int) -> None:
                for _ in range(after_turns):
                    await next_turn()
                assert not (await loop.commit(commands.kv_set(b"k", b"v"), 60)).error

            async def syncs_of(*after_turns: int) -> int:
                before = loop.writes
                await asyncio.gather(*map(write, after_turns))
                return loop.writes - before

            await syncs_of(0)  # the node's own proposals at its start may have counted as several producers
            with monkeypatch.context() as patch:
                patch.setattr(ready_loop, "COMMIT_DELAY_S", 3_600)
                assert [await syncs_of(0) for _ in range(3)] == [1, 1, 1], "a lone producer never waits"
                assert await syncs_of(0, 0, 0) == 1
                assert await syncs_of(0, 10, 20) == 1
            assert await syncs_of(0) == 1, "the others have left"

    asyncio.run(run())
