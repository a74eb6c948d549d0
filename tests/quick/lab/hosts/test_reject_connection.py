"""A PostgreSQL client moves on to its next host if one is down, as it would without the port forwarder."""

from __future__ import annotations

import asyncio

import pytest
from psycopg import pq
from psycopg.pq.abc import PGconn

from outlast._internal.lab.hosts.agent.reject_connection import send_to_next_host
from outlast._internal.lab.interfaces.wait import wait_for
from raftlog.testing.ports import free_ports


def closed_port() -> int:
    return free_ports(1)[0]


async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await send_to_next_host(reader, writer)
    writer.close()


async def connecting(connection: PGconn) -> str:
    ended = connection.connect_poll() in (pq.PollingStatus.OK, pq.PollingStatus.FAILED)
    return "" if ended else "it is still connecting"


@pytest.mark.parametrize("sslmode", ["disable", "prefer"])
async def test_libpq_tries_the_next_host(sslmode: str) -> None:
    server = await asyncio.start_server(answer, "127.0.0.1", 0)
    first, second = server.sockets[0].getsockname()[1], closed_port()
    conninfo = f"host=127.0.0.1,127.0.0.1 port={first},{second} user=u dbname=d sslmode={sslmode}"
    async with server:
        connection = pq.PGconn.connect_start(conninfo.encode())
        await wait_for(lambda: connecting(connection), 10, "libpq to give up")
    said = connection.error_message.decode()
    assert "the lab host is unreachable" in said
    assert f"port {second} failed" in said


async def test_other_protocols_get_no_reply() -> None:
    server = await asyncio.start_server(answer, "127.0.0.1", 0)
    async with server:
        reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        try:
            said = await reader.read()
        except ConnectionResetError:
            said = b""
    assert said == b""
