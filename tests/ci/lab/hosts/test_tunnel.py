"""A tunnel through a real relay process on this machine."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import sys
from collections.abc import AsyncIterator

import pytest
from waiting import until_async

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.attached.transport import MachineAccess
from outlast._internal.lab.hosts.attached.tunnel import Tunnel

SIZE = 1 << 20


@contextlib.asynccontextmanager
async def tunnel() -> AsyncIterator[Tunnel]:
    chatty = ("sh", "-c", 'echo Welcome; exec "$@"', "sh")
    opened = await Tunnel.open("app", MachineAccess(chatty, sys.executable))
    try:
        yield opened
    finally:
        await opened.close()
    await until_async(lambda: opened._process.returncode is not None, "the relay to end")


async def test_connections_are_kept_apart_and_end_with_their_server() -> None:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(await reader.readexactly(SIZE))
        writer.close()

    async def exchange(data: bytes) -> bytes:
        reader, writer = await asyncio.open_connection(address, port)
        with contextlib.closing(writer):
            writer.write(data)
            return await reader.read()

    async with tunnel() as through:
        async with await asyncio.start_server(echo, "127.0.0.1", 0) as server:
            port = server.sockets[0].getsockname()[1]
            address = await through.forward("127.0.0.1", port, 30_000)
            sent = [os.urandom(SIZE) for _ in range(3)]
            assert await asyncio.gather(*map(exchange, sent)) == sent
        assert await exchange(b"") == b"", "refused over there"
        assert not through.trouble


@pytest.mark.parametrize(("number", "words"), [(signal.SIGKILL, "was lost"), (signal.SIGSTOP, "stalled")])
async def test_a_broken_relay_is_noticed(number: signal.Signals, words: str) -> None:
    async with tunnel() as through:
        through._process.send_signal(number)
        await until_async(lambda: words in through.trouble, "the trouble to be noticed")


async def test_a_missing_python_is_reported() -> None:
    with pytest.raises(HostError, match=r"app: the relay did not start: .*no-python"):
        await Tunnel.open("app", MachineAccess(("env",), "no-python"))
