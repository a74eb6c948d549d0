"""Deploys a raftlog cluster, with one process on each host. The members elect a leader themselves."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base import extras
from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.members import MemberSystem
from outlast._internal.lab.interfaces.on_demand import on_demand
from outlast._internal.lab.interfaces.system import no_tls
from outlast._internal.systems.raftlog import settings
from outlast._internal.systems.raftlog.cluster import RaftlogCluster

PRELOAD: Final = (
    "uvloop",
    "raftlog.cli",
    "raftlog.admin.api",
    "raftlog.admin.http",
    "raftlog.kafka.server",
    "raftlog.node.node",
)


class RaftlogSystem(MemberSystem[RaftlogCluster]):
    """A Kafka-compatible message log that is replicated with Raft."""

    name = "raftlog"
    cluster_type = RaftlogCluster
    workload = "log"
    preload = PRELOAD
    rendered_settings = on_demand(".defaults:rendered")
    monitoring = on_demand(".monitoring:MONITORING")

    def illegal(self, spec: ClusterSpec) -> str | None:
        """Return why ``spec`` is invalid on any machine, or None if it is valid."""
        return no_tls(spec)

    def unavailable_reason(self, spec: ClusterSpec) -> str | None:
        """Return why this machine cannot run ``spec``, or None if it can."""
        if (error := extras.missing(self.name)) is not None:
            return error.reason
        return self.illegal(spec)

    def ports(self, spec: ClusterSpec) -> Mapping[str, int]:
        """Return the ports to forward from this machine into the lab, by name. Each is a port on a member's host."""
        return {
            **{node.name: settings.PUBLISHED_PORT for node in spec.nodes},
            **{f"{node.name}/admin": settings.ADMIN_PORT for node in spec.nodes},
        }

    async def configure(self, cluster: RaftlogCluster) -> None:
        """Write each member's configuration, which includes the port on this machine that forwards to each member."""
        lab, spec = cluster.lab, cluster.spec
        published = {node.name: lab.published[node.name].port for node in spec.nodes}
        for node in spec.nodes:
            await lab.hosts[node.name].put(settings.CONFIG, settings.config(spec, node, published).encode())


SYSTEM: Final = RaftlogSystem()
