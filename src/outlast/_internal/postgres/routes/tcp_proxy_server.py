"""The process of the ``tcpproxy`` service: forwards one port to the primary, and one to a standby."""

from __future__ import annotations

import asyncio
import contextlib
import json
import resource
import socket
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.lab.hosts.agent.port_forwarder import splice
from outlast._internal.postgres.routes.health import POLL_S, CheckedNode, HealthConfig, NodeHealth

WRITE_PORT: Final = 5000
READ_PORT: Final = 5001
CONNECT_TIMEOUT_S: Final = 5.0


class RoleListener:
    """Forwards connections to one server, which has the first of ``roles`` that any server has.

    A server keeps its sessions until another one replaces it. A late health check therefore disconnects no client.
    """

    def __init__(self, roles: Sequence[str]) -> None:
        self._roles = roles
        self._server: CheckedNode | None = None
        self._has_server = asyncio.Event()
        self._transports: set[asyncio.WriteTransport] = set()

    def follow(self, checks: Mapping[CheckedNode, NodeHealth]) -> None:
        """Move to another server if the health checks call for it, and close the sessions of the previous one."""
        candidates = self._candidates(checks)
        if not candidates or self._server in candidates:
            return
        self._server = candidates[0]
        self._has_server.set()
        print(f"connections for a {self._roles[0]} go to {self._server.name}", flush=True)
        for transport in self._transports:
            transport.abort()

    def _candidates(self, checks: Mapping[CheckedNode, NodeHealth]) -> list[CheckedNode]:
        for role in self._roles:
            nodes = [node for node, check in checks.items() if check.passes(f"/{role}", now_ns())]
            if nodes:
                return nodes
        return []

    async def forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Carry one session until it ends, or close it if no server accepts it."""
        with contextlib.closing(writer), contextlib.suppress(OSError):
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                await self._has_server.wait()
                server = self._server
                assert server is not None
                server_reader, server_writer = await asyncio.open_connection(server.address, server.port)
            if server != self._server:  # It was replaced while it accepted the connection.
                server_writer.close()
                return
            transports = {writer.transport, server_writer.transport}
            self._transports |= transports
            try:
                await splice(reader, writer, server_reader, server_writer)
            finally:
                self._transports -= transports


async def serve(address: str, config: HealthConfig) -> None:
    """Forward connections until cancelled."""
    checks = {node: NodeHealth(node, config) for node in config.nodes}
    listeners = {READ_PORT: RoleListener(["standby", "primary"]), WRITE_PORT: RoleListener(["primary"])}
    async with asyncio.TaskGroup() as watches:
        for check in checks.values():
            watches.create_task(check.watch())
        for port, listener in listeners.items():
            await asyncio.start_server(listener.forward, address, port, backlog=socket.SOMAXCONN)
        while True:
            await asyncio.sleep(POLL_S)
            for listener in listeners.values():
                listener.follow(checks)


def main() -> int:
    """Listen on the address argv[1], for the servers in the file argv[2]."""
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))  # Each session takes two.
    config = HealthConfig.from_document(json.loads(Path(sys.argv[2]).read_text()))
    asyncio.run(serve(sys.argv[1], config))
    return 0
