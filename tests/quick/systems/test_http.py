"""The small HTTP client: responses, timeouts and connection reuse."""

from __future__ import annotations

import asyncio
import time

import pytest
from waiting import forever

from outlast._internal.lab.interfaces.http import keep_alive, request


async def serve(answer: bytes, *, closes: bool) -> tuple[asyncio.Server, int]:
    """Send one response to every request. With ``closes``, honour "Connection: close"; otherwise never close."""

    async def converse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = await reader.readuntil(b"\r\n\r\n")
        writer.write(answer)
        await writer.drain()
        if closes and b"connection: close" in head.lower():
            writer.close()
        else:
            await forever()

    server = await asyncio.start_server(converse, "127.0.0.1", 0)
    return server, server.sockets[0].getsockname()[1]


async def test_a_request_asks_the_server_to_close_the_connection() -> None:
    server, port = await serve(b'HTTP/1.1 200 OK\r\n\r\n{"a": 1}', closes=True)
    async with server:
        answer = await request(None, ("127.0.0.1", port), "GET", "/", timeout_s=2)
        assert (answer.status, answer.body) == (200, {"a": 1})


async def test_a_request_to_a_hanging_server_times_out() -> None:
    server, port = await serve(b"", closes=False)
    start = time.monotonic()
    with pytest.raises(TimeoutError):
        await request(None, ("127.0.0.1", port), "GET", "/", timeout_s=0.2)
    assert time.monotonic() - start < 2
    server.close()


async def test_a_response_that_is_not_http_raises_a_connection_error() -> None:
    server, port = await serve(b"hello", closes=True)
    async with server:
        with pytest.raises(ConnectionError):
            await request(None, ("127.0.0.1", port), "GET", "/", timeout_s=2)


async def test_a_kept_connection_is_replaced_when_it_is_closed_or_an_answer_is_overdue() -> None:
    writers: list[asyncio.StreamWriter] = []

    async def converse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writers.append(writer)
        answer = b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n%d" % len(writers)
        while head := await reader.read(4096):
            writer.write(b"" if b"/late" in head else answer)
        writer.close()

    async def connection_number(path: str = "/", timeout_s: float = 30) -> object:
        return (await request(None, server.sockets[0].getsockname(), "GET", path, timeout_s=timeout_s)).body

    async with await asyncio.start_server(converse, "127.0.0.1", 0) as server:
        with keep_alive():
            assert [await connection_number(), await connection_number()] == [1, 1]
            writers[0].close()
            assert await connection_number() == 2
            with pytest.raises(TimeoutError):
                await connection_number("/late", 0.05)
            assert await connection_number() == 3
        await writers[2].wait_closed()
