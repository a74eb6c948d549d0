"""Client requests yield to timers, and incremental parsing and encoding agree with kio."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Any

import pytest
from kafka_requests import build
from kio.index import load_request_schema, load_response_schema
from kio.schema.metadata.v1.request import MetadataRequest

from raftlog.errors import ProtocolError
from raftlog.kafka.apis import APIS
from raftlog.kafka.schemas import packed
from raftlog.kafka.sliced_codec import ELEMENTS_MAX, SlicedReader, packed_in_turns
from raftlog.turns import Turns


def test_steps_that_use_up_their_slice_run_in_order_with_the_event_loop_between_them() -> None:
    turns, done = Turns(), list[str]()

    def step(name: str) -> None:
        done.append(name)
        turns.until = 0.0
        asyncio.get_running_loop().call_soon(done.append, "loop")

    async def task() -> None:
        async for name in turns.each("cd"):
            step(name)

    async def run() -> None:
        for name in "ab":
            turns.run(partial(step, name))
        assert not done
        await task()

    asyncio.run(run())
    assert done[:7] == ["a", "loop", "b", "loop", "c", "loop", "d"]


def read(data: bytes, kind: Any) -> Any:
    return asyncio.run(SlicedReader(data, 0, Turns()).read(kind))


@pytest.mark.parametrize("key", [key for key, api in APIS.items() if api.handle])
def test_every_version_is_read_and_written_as_kio_does(key: int) -> None:
    low, high = APIS[key].versions
    for version in range(low, high + 1):
        request = build(load_request_schema(key, version), {})
        assert read(packed(request), type(request)) == request
        response = build(
            load_response_schema(key, version), {"supported_features": (), "finalized_features": ()}
        )
        assert asyncio.run(packed_in_turns(response, Turns())) == packed(response)


def test_a_list_that_is_too_long_is_refused_before_it_is_read() -> None:
    with pytest.raises(ProtocolError, match=f"more than {ELEMENTS_MAX} list elements"):
        read((ELEMENTS_MAX + 1).to_bytes(4), MetadataRequest)
