"""Gives a test outside the lab the one address of a managed database."""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final

from outlast._internal.base.errors import OutlastError
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.agent.port_forwarder import splice
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.postgres.application.primary_name import MovingName

_POLL_S: Final = 0.25


class EndpointPort(MovingName):
    """A port on 127.0.0.1 that stands in for the primary's name, which only resolves inside the lab.

    A new connection goes to the node that the name points at, and stays there when the name moves.
    """

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self._node = cluster.spec.nodes[0].name
        self._probing = asyncio.Lock()

    async def open(self) -> None:
        await self._probe()
        self._server = await asyncio.start_server(self._forward, "127.0.0.1", 0)
        self.address: tuple[str, int] = self._server.sockets[0].getsockname()
        self._watcher = asyncio.create_task(self._watch())

    async def close(self) -> None:
        self._watcher.cancel()
        self.stop()
        self._server.close()

    async def catch_up(self) -> None:
        """Move to the current primary, or to the next one if there is none, without the delay."""
        async with self._probing:
            self.stop()
            self._primary = ""
        await self._probe()

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(_POLL_S)
            await self._probe()

    async def _probe(self) -> None:
        async with self._probing:
            with contextlib.suppress(OutlastError):  # the name stays where it is until a primary is seen
                self._cluster = lookup.reload(self._cluster)
                if primary := (await self._cluster.view()).primary:
                    self.follow(primary)

    def _point_at(self, node: str) -> None:
        self._node = node

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Python 3.11 logs an error for a handler that ends by cancellation.
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.CancelledError):
            port = self._cluster.lab.published[self._node].port
            await splice(reader, writer, *await asyncio.open_connection("127.0.0.1", port))
