"""An attached cluster for tests. Faults, switchovers and workloads need permission from its file or ``allow``."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path

from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.api.base import Limits
from outlast._internal.frontends.api.connection_info import ConnectionInfo
from outlast._internal.frontends.api.lab_cluster import OwnCluster
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.safety import in_use
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.places.attached.attachment import attach, attached_briefly, read_file
from outlast._internal.places.attached.compose_lab import attach_project
from outlast._internal.places.attached.discovery import discover
from outlast._internal.places.attached.guarded import AttachedCluster
from outlast._internal.places.attached.spec import parse_grants
from outlast._internal.postgres.servers.remote_probe import defaults
from outlast._internal.postgres.servers.views import Connection


class AttachedHandle(OwnCluster):
    """An existing cluster, from a file written by ``outlast attach`` or from a URL.

    A cluster from a file stays attached after the ``with`` block; a cluster from a URL is detached. ``allow`` grants
    permissions in addition to those in the file. Raises ConfigError.
    """

    def __init__(self, file: str | Path, limits: Limits, allow: Sequence[str] = ()) -> None:
        self._source, self._allow = str(file), parse_grants(allow)
        self._attached = None if "://" in self._source else read_file(Path(file))
        self._session = AsyncExitStack()
        super().__init__(None, self._attached.name if self._attached else self._source, limits, keep=True)

    @property
    def endpoints(self) -> ConnectionInfo:
        """The addresses of the servers, for the user named in the file. On Kubernetes, the primary is a Service."""
        running = self._running
        if isinstance(running, AttachedCluster):
            attached, reached = running.attached, running.reached()
        elif self._attached is not None and not self._attached.platform:
            attached = reached = self._attached
        else:
            raise ConfigError(
                f"not connected to the cluster {self.name}", hint="use the cluster inside its 'with' block"
            )
        route = conninfo_to_dict(reached.clients) if reached.clients != attached.clients else {}
        return ConnectionInfo(
            {node.name: (node.host, node.port) for node in reached.nodes},
            self.database_override or reached.database,
            reached.user or defaults()["user"],
            reached.connection.get("passfile"),
            reached.connection,
            (str(route["host"]), int(str(route["port"]))) if route else None,
        )

    async def _find(self) -> Cluster:
        async with AsyncExitStack() as stack:
            cluster: AttachedCluster
            if self._attached is None:
                # Attach under a unique name. Reusing the name of an existing lab would change that lab's permissions.
                found = await discover([self._source], None)
                cluster = await stack.enter_async_context(attached_briefly(found, self._allow))
            else:
                write_down = attach_project if self._attached.compose else attach
                cluster = await write_down(self._attached, self._allow)
            await wait_until_ready(cluster, self.limits.ready_s)
            await stack.enter_async_context(in_use(cluster))
            self._session = stack.pop_all()
        return cluster

    async def _leave(self) -> None:
        async with self._session:
            await super()._leave()

    async def _connect(self, database: str | None = None) -> Connection:
        if database:
            return await self._connect_as_client(database)
        connection = await super()._connect()
        # Reset the search path, so that queries find the application's tables instead of an Outlast workload's.
        await connection.execute('SET search_path = "$user", public')
        return connection
