"""Look-ups by time and by offset agree with a plain list, whatever is deleted and wherever files end."""

from __future__ import annotations

import asyncio
import random
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from kafka_fields.batches import altered, batch

from raftlog.store import produced_batches
from raftlog.store.open_files import OpenFiles
from raftlog.store.partition import Partition
from raftlog.store.record_batch import split
from raftlog.store.time_search import NOT_FOUND, first_at, newest
from raftlog.turns import Turns


@pytest.mark.parametrize("seed", range(5))
def test_timestamp_and_offset_lookups_are_correct_after_each_deletion(tmp_path: Path, seed: int) -> None:
    rng, partition = random.Random(seed), Partition(tmp_path, OpenFiles(8))
    records: list[tuple[int, int]] = []
    for _ in range(60):
        times = [rng.randrange(100) for _ in range(rng.randint(1, 3))]
        data = batch(*times, size=rng.choice((10, 3000)))
        is_emptied = rng.random() < 0.2  # as compaction leaves it: without records, but with its time
        data = altered(data, b"", count=0) if is_emptied else data
        base = partition.append(split(memoryview(data)), 1, 40_000)
        records += [] if is_emptied else enumerate(times, base)

    async def check() -> None:
        for start in range(0, partition.end, 7):
            partition.trim(start)
            left = [record for record in records if record[0] >= start]
            highest = max(left, key=lambda record: record[1], default=NOT_FOUND)
            assert await newest(partition.stretches(), Turns()) == highest
            for at_ms in (0, 50, 90, 99):
                near = partition.around(at_ms)
                found = NOT_FOUND if near is None else await first_at(near, at_ms, Turns())
                assert found == next((record for record in left if record[1] >= at_ms), NOT_FOUND)
            file, at, size = partition.place_of(start)
            first = file.path.read_bytes()[at : at + size]
            assert first == partition.read(start, 0) or len(first) == 61

    asyncio.run(check())
    partition.close()


SMALL = st.integers(-1, 3)
FIELDS = (
    "base_offset",
    "magic",
    "last_offset_delta",
    "max_timestamp",
    "producer_id",
    "base_sequence",
    "count",
)


@given(st.dictionaries(st.sampled_from(FIELDS), SMALL, max_size=2), st.integers(-1, 64), st.integers(3, 8))
def test_the_fast_path_takes_no_batch_that_the_full_check_would_refuse_or_change(
    header: dict[str, int], attributes: int, version: int
) -> None:
    for flags in (0, attributes):
        data = altered(batch(1, 2), None, attributes=flags, **header)
        if produced_batches.ordinary(data, version) is not None:
            assert produced_batches.format_refusal(data, version) is None
            assert produced_batches.header_refusal(data, len(data)) is None
            assert not produced_batches.has_wrong_times(data)
            assert not produced_batches.is_transactional(data)
