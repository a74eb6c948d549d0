"""Probes share a connection only inside the block, and never report a restarted server as down."""

import asyncio

import pytest

from outlast._internal.lab.interfaces.kept_probes import keeping_probes, probe


class Server:
    def __init__(self):
        self.logins, self.open = 0, set()

    async def connect(self):
        self.logins += 1
        self.open.add(connection := Connection(self))
        return connection

    async def probe(self):
        return await probe(self, self.connect, Connection.ask, ConnectionError)


class Connection:
    def __init__(self, server):
        self.server = server

    async def ask(self):
        await asyncio.to_thread(int)  # lets another probe begin
        if self not in self.server.open:
            raise ConnectionError
        return "up"

    async def close(self):
        self.server.open.discard(self)


@pytest.mark.parametrize("restarts", [False, True])
async def test_one_login_serves_a_block(restarts):
    server = Server()
    async with keeping_probes():
        await server.probe()
        if restarts:
            server.open.clear()
        assert [await server.probe(), await server.probe()] == ["up", "up"]
    assert (server.logins, server.open) == (1 + restarts, set())


async def test_concurrent_and_late_probes_leave_nothing_open():
    server = Server()
    async with keeping_probes():
        await asyncio.gather(server.probe(), server.probe())
        late = asyncio.create_task(server.probe())
    await late
    await server.probe()
    assert (server.logins, server.open) == (4, set())
