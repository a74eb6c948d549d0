"""The ``dns`` service, which resolves the members' names. It has its own host, so that faults can target it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, ServiceSpec
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.interfaces.hostnames import DNS
from outlast._internal.lab.interfaces.service import Service
from outlast._internal.lab.interfaces.wait import wait_for

START_TIMEOUT_S: Final = 20.0
LOOK_TIMEOUT_S: Final = 2.0
LOG: Final = "log/dns.log"
_LISTENING: Final = ":0035 "
"""Port 53 as it appears in /proc/net/udp, in hexadecimal."""


class DnsService(Service):
    """The name server as an ``lab.interfaces.service.Service``. It serves only UDP, so no port is published."""

    kind = DNS
    role = Role.DNS
    ports: Mapping[str, int] = {}
    processes = (DNS,)
    logs: Mapping[str, str] = {DNS: LOG}

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return a reason if the members connect by IP address and so would not use the name server, else None."""
        return (
            "cluster members connect by IP address; use --set hostnames=dns"
            if spec.hostnames == "off"
            else None
        )

    async def start(self, cluster: Cluster, service: ServiceSpec) -> None:
        """Start the name server unless it is running, and wait until it listens. Raises ClusterError."""
        host = cluster.lab.hosts[service.name]
        if any(process.name == DNS and process.state != "Z" for process in await host.processes()):
            return
        names = [f"{member.name}={member.address}" for member in cluster.spec.members()]
        argv = ["outlast._internal.lab.routes.name_server:main", service.address, *names]
        await host.spawn(Program(DNS, argv, LOG, module=True))

        async def unmet() -> str:
            return "" if await self.is_healthy(cluster, service) else f"see outlast logs {service.name}"

        await wait_for(unmet, START_TIMEOUT_S, f"{service.name} to listen")

    async def is_healthy(self, cluster: Cluster, service: ServiceSpec) -> bool:
        """Return whether the name server is listening on UDP port 53."""
        look = Program("cat", ["cat", "/proc/net/udp"], LOG)
        return (
            _LISTENING in (await cluster.lab.hosts[service.name].run(look, timeout_s=LOOK_TIMEOUT_S)).stdout
        )
