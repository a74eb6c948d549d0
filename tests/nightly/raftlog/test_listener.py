"""A listener closes connections whose peer has vanished."""

from __future__ import annotations

import asyncio
import ctypes
import os
import socket
import struct

import pytest
import uvloop
from skips import unless

from outlast._internal.base.timeout_scaling import scaled
from raftlog.config import split_address
from raftlog.security import listener
from raftlog.testing.local_cluster import free_ports

pytestmark = unless("root, to attach a filter to a socket" if os.geteuid() else None)

SO_ATTACH_FILTER = 26
RETURN_NOTHING = struct.pack("HBBI", 0x06, 0, 0, 0)


def go_deaf(connection: socket.socket) -> None:
    """Make the kernel drop every packet that arrives for a socket, as in a partition (socket(7))."""
    program = ctypes.create_string_buffer(RETURN_NOTHING)
    connection.setsockopt(
        socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(program))
    )


def test_keepalive_drops_a_vanished_peer_and_keeps_an_idle_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listener, "KEEPALIVE", dict.fromkeys(listener.KEEPALIVE, 1))
    address = f"127.0.0.1:{free_ports(1)[0]}"

    async def run() -> None:
        lost = asyncio.Queue[object]()

        class Watched(asyncio.Protocol):
            def connection_made(self, transport: asyncio.BaseTransport) -> None:
                self.other = transport.get_extra_info("peername")

            def connection_lost(self, exc: Exception | None) -> None:
                lost.put_nowait(self.other)

        server = await listener.listen(address, Watched, None)
        place = split_address(address)
        with socket.create_connection(place) as _silent, socket.create_connection(place) as vanished:
            go_deaf(vanished)
            assert await asyncio.wait_for(lost.get(), scaled(10)) == vanished.getsockname()
            assert lost.empty()
        server.close()

    uvloop.run(run())
