"""The ``cdc`` workload's subscriber: an empty PostgreSQL server of the cluster's version, on the client host."""

from __future__ import annotations

import asyncio
import shutil
from typing import Final

from outlast._internal.base.errors import HarnessError
from outlast._internal.lab.hosts.base import Host
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.supervisor import supervised_task
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.servers.bootstrap import make_empty_data
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.postgres.servers.server import SOCKET_DIR, PostgresServer, conninfo

START_TIMEOUT_S: Final = 30.0
_PROBE_INTERVAL_S: Final = 1.0
_PARAMETERS: Final = {
    "listen_addresses": "",
    "shared_buffers": "16MB",
    "wal_receiver_status_interval": "1s",
    "wal_retrieve_retry_interval": "500ms",
}


class SubscriberServer:
    """Manages the subscriber server, which listens only on a Unix socket."""

    def __init__(self, cluster: Cluster, host: Host) -> None:
        self._cluster = cluster
        self._server = PostgresServer(host, postgres_of(cluster.spec))
        self._watch: asyncio.Task[None] | None = None

    async def start(self) -> str:
        """Start the server with a new data directory, and return its connection string. Raises ClusterError."""
        cluster, server = self._cluster, self._server
        await self.remove()
        await make_empty_data(cluster.lab, cluster.spec, cluster.credentials, server, START_TIMEOUT_S)
        await server.configure(_PARAMETERS, ["local all all scram-sha-256"])
        await server.start(START_TIMEOUT_S)
        self._watch = supervised_task("CDC subscriber", self._require_running())
        return conninfo(SOCKET_DIR, server.port, SUPERUSER, dbname=cluster.spec.database)

    async def _require_running(self) -> None:
        while True:
            await asyncio.sleep(_PROBE_INTERVAL_S)
            if not await self._server.pids():
                raise HarnessError("the subscriber's PostgreSQL server has exited")

    async def remove(self) -> None:
        """Stop the server and delete its data. It is safe to repeat this call. Raises ClusterError."""
        if self._watch is not None:
            self._watch.cancel()
        if await self._server.pids():
            await self._server.stop(START_TIMEOUT_S, "immediate")
        await asyncio.to_thread(shutil.rmtree, self._server.data, ignore_errors=True)
