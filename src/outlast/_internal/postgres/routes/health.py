"""An HTTP health check service for HAProxy, for systems whose nodes do not report their own role.

    OPTIONS /primary    200 if the node is a primary
    OPTIONS /standby    200 if the node is a standby

The service listens on one port of 127.0.0.1 for each node. It runs on the proxy's host, so it can reach the same
servers as the proxy. It polls each server over a persistent connection, and answers from the latest result if
that is at most ``FRESH_S`` old.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import sys
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.clock import now_ns, seconds_between

POLL_S: Final = 0.1
ASK_TIMEOUT_S: Final = 0.5
FRESH_S: Final = 0.8
REQUEST_TIMEOUT_S: Final = 2.0


@dataclass(frozen=True, slots=True)
class CheckedNode:
    """A server at ``address:port``, whose health check is served at ``127.0.0.1:listen``."""

    name: str
    address: str
    port: int
    listen: int


@dataclass(frozen=True, slots=True)
class HealthConfig:
    """The servers to check, and the credentials to connect with."""

    nodes: tuple[CheckedNode, ...]
    database: str
    user: str
    passfile: str

    def to_document(self) -> dict[str, Any]:
        return asdict(self)

    @classmethod
    def from_document(cls, document: Mapping[str, Any]) -> HealthConfig:
        """Parse the output of ``to_document``."""
        nodes = tuple(CheckedNode(**node) for node in document["nodes"])
        return cls(nodes, document["database"], document["user"], document["passfile"])


class NodeHealth:
    """Polls one server's role, and answers health checks from the latest result."""

    def __init__(self, node: CheckedNode, config: HealthConfig) -> None:
        self._node = node
        self._config = config
        self._role = ""
        self._at_ns = 0

    def passes(self, path: str, now: int) -> bool:
        """Return whether the server recently reported the role that ``path`` requests."""
        return path == f"/{self._role}" and seconds_between(self._at_ns, now) <= FRESH_S

    def note(self, *, in_recovery: bool, at_ns: int) -> None:
        """Record the role that the server reported."""
        self._role, self._at_ns = ("standby" if in_recovery else "primary"), at_ns

    async def watch(self) -> None:
        """Poll the server until cancelled, and reconnect after any error."""
        # Imported late, so that the health check ports open without waiting 0.1 s for this import.
        import psycopg

        node, config = self._node, self._config
        while True:
            with contextlib.suppress(psycopg.Error, OSError, TimeoutError):
                async with asyncio.timeout(2 * ASK_TIMEOUT_S):
                    connection = await psycopg.AsyncConnection.connect(
                        host=node.address,
                        port=node.port,
                        dbname=config.database,
                        user=config.user,
                        passfile=config.passfile,
                        application_name="outlast-health",
                        autocommit=True,
                        prepare_threshold=None,
                    )
                try:
                    await self._ask(connection)
                finally:
                    await connection.close()
            self._role = ""
            await asyncio.sleep(POLL_S)

    async def _ask(self, connection: Any) -> None:
        from outlast._internal.postgres.servers.views import IS_STANDBY  # Imported late: it imports psycopg.

        while True:
            async with asyncio.timeout(ASK_TIMEOUT_S):
                row = await (await connection.execute(IS_STANDBY)).fetchone()
            self.note(in_recovery=bool(row[0]), at_ns=now_ns())
            await asyncio.sleep(POLL_S)

    async def answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer one request."""
        with contextlib.suppress(OSError, TimeoutError, ValueError):
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                request = (await reader.readline()).decode(errors="replace").split()
                good = len(request) >= 2 and self.passes(request[1], now_ns())
                status = "200 OK" if good else "503 Service Unavailable"
                writer.write(f"HTTP/1.0 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".encode())
                await writer.drain()
        writer.close()


async def serve(path: Path) -> None:
    """Serve health checks until cancelled, and reread the configuration file whenever it changes.

    The file is replaced atomically, so a read never sees a partial file.
    """
    served: dict[CheckedNode, tuple[asyncio.Server, asyncio.Task[None]]] = {}
    read_at = 0
    while True:
        changed_at = path.stat().st_mtime_ns
        if changed_at != read_at:
            read_at = changed_at
            config = HealthConfig.from_document(json.loads(path.read_text()))
            for node in served.keys() - set(config.nodes):
                server, watching = served.pop(node)
                server.close()
                watching.cancel()
            for node in config.nodes:
                if node not in served:
                    check = NodeHealth(node, config)
                    server = await asyncio.start_server(check.answer, "127.0.0.1", node.listen)
                    served[node] = server, asyncio.create_task(check.watch())
        await asyncio.sleep(POLL_S)


def main() -> int:
    """Serve the configuration in the file argv[1]."""
    asyncio.run(serve(Path(sys.argv[1])))
    return 0
