"""Runs Outlast's own TCP proxy on its own host. Unlike HAProxy, it is on every machine, and has no settings."""

from __future__ import annotations

import signal
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, ServiceSpec
from outlast._internal.lab.hosts.base import Host, Program, PublishedPort
from outlast._internal.lab.interfaces.base import Cluster, Role, RouteView
from outlast._internal.lab.interfaces.service import Service
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.routes.connection import proxy_views
from outlast._internal.postgres.routes.haproxy import put_health_config
from outlast._internal.postgres.routes.tcp_proxy_server import READ_PORT, WRITE_PORT
from outlast._internal.postgres.servers.route_health import answers_query
from outlast._internal.postgres.servers.seed import POSTGRES_UID

KIND: Final = "tcpproxy"
START_TIMEOUT_S: Final = 20.0
PROBE_TIMEOUT_S: Final = 1.0


class TcpProxyRoute:
    """Describes how clients connect through the proxy."""

    kind = KIND
    services: tuple[str, ...] = (KIND,)
    prepared = True

    def views(self, spec: ClusterSpec, published: Mapping[str, PublishedPort]) -> tuple[RouteView, ...]:
        """Return the connection details for the write port and the read port, or () if there is no such proxy."""
        return proxy_views(KIND, {Role.PRIMARY: WRITE_PORT, Role.STANDBY: READ_PORT}, spec, published)


class TcpProxyService(Service):
    """A plain TCP proxy that follows the primary, and needs no package."""

    kind = KIND
    role = Role.BALANCER
    ports: Mapping[str, int] = {"": WRITE_PORT, "read": READ_PORT}
    processes = (KIND,)
    logs: Mapping[str, str] = {KIND: "log/tcpproxy.log"}
    relays_tls = True

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Require the system to have PostgreSQL servers."""
        if not spec.traits.has_servers:
            return f"{spec.system} has no PostgreSQL servers to route connections to"
        return None

    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Start the proxy unless it is running, and wait until it listens."""
        host = cluster.lab.hosts[service.name]
        if not await _is_running(host):
            config = await put_health_config(cluster, host)
            argv = ["outlast._internal.postgres.routes.tcp_proxy_server:main", service.address, str(config)]
            await host.spawn(Program(KIND, argv, self.logs[KIND], uid=POSTGRES_UID, module=True))

        async def refusal() -> str:
            try:
                connection = await cluster.lab.dial(service.address, WRITE_PORT, PROBE_TIMEOUT_S)
            except OSError as error:
                return f"{error}; see outlast logs {service.name}"
            connection.close()
            return ""

        await wait_for(refusal, START_TIMEOUT_S, f"{service.name} to listen")

    async def refresh(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Restart the proxy with the cluster's current nodes, which closes its sessions."""
        host = cluster.lab.hosts[service.name]

        async def unmet() -> str:
            return "it is still running" if await _is_running(host) else ""

        await host.signal(signal.SIGKILL, name=KIND)
        await wait_for(unmet, START_TIMEOUT_S, f"{service.name} to stop")
        await self.start(cluster, service)

    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return whether a query through the proxy succeeds, on the primary or else on a standby."""
        database = cluster.spec.database
        return await answers_query(cluster, [(service.name, database), (f"{service.name}/read", database)])


async def _is_running(host: Host) -> bool:
    return any(process.name == KIND and process.state != "Z" for process in await host.processes())
