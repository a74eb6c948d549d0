"""An attached cluster for a test: it is broken, moved and loaded as far as its file allows."""

from __future__ import annotations

from contextlib import AsyncExitStack
from pathlib import Path

from outlast.api.base import Limits
from outlast.api.connection_info import ConnectionInfo
from outlast.api.lab_cluster import OwnCluster
from outlast.plugins.attached.attachment import attach, read_file
from outlast.plugins.attached.compose_lab import attach_project
from outlast.plugins.postgres.servers.sighting import defaults
from outlast.plugins.postgres.servers.views import Connection
from outlast.systems.base import Cluster
from outlast.systems.safety import in_use
from outlast.systems.wait import wait_until_ready


class AttachedHandle(OwnCluster):
    """The cluster of a file that ``outlast attach`` wrote. It stays attached afterwards. Raises ConfigError."""

    def __init__(self, file: Path, limits: Limits) -> None:
        self._attached = self._reached = read_file(file)
        self._session = AsyncExitStack()
        super().__init__(None, self._attached.name, limits, keep=True)

    @property
    def endpoints(self) -> ConnectionInfo:
        """Where its servers are, for the user that the file names."""
        attached = self._reached
        servers = {node.name: (node.host, node.port) for node in attached.nodes}
        user = attached.user or defaults()["user"]
        return ConnectionInfo(
            servers, attached.database, user, attached.connection.get("passfile"), attached.connection
        )

    async def _find(self) -> Cluster:
        cluster = await (attach_project if self._attached.compose else attach)(self._attached, ())
        self._attached, self._reached = cluster.attached, cluster.reached()
        await wait_until_ready(cluster, self.limits.ready_s)
        return await self._session.enter_async_context(in_use(cluster))

    async def _leave(self) -> None:
        async with self._session:
            await super()._leave()

    async def _connect(self) -> Connection:
        connection = await super()._connect()
        await connection.execute(
            'SET search_path = "$user", public'
        )  # the application's tables, not a load's
        return connection
