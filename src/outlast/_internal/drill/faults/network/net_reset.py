"""Resets established TCP connections at both ends, as when a stateful firewall between them loses its state."""

from __future__ import annotations

import random
from collections.abc import Mapping

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.wording import plural
from outlast._internal.drill.faults.base import Effect, Fault, Injection, Mechanism, Param
from outlast._internal.drill.faults.network.link_fault import far_ends, ports_of
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster


class NetReset(Fault):
    """Resets connections once. New connections are not affected, so there is nothing to heal."""

    name = "net_reset"
    about = "reset a host's established TCP connections"
    mechanism = Mechanism.SOCKET
    lasts = False
    params = (
        Param(
            "peers",
            "all",
            "",
            "reset only connections to these hosts: all, nodes, dcs, clients, zone:NAME or comma-separated host names",
        ),
        Param("ports", "", "", "comma-separated ports whose connections are reset (empty for all ports)"),
    )
    scope = Scope.HOSTS

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Ask the lab whether its kernel can reset connections."""
        return cluster.lab.net.unavailable_reset()

    def check_params(self, params: Mapping[str, JSON]) -> None:
        ports_of(params["ports"])

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        """Reject unknown peers, and a ``peers`` value that selects no other host in this cluster."""
        peers = far_ends(cluster, str(params["peers"]))
        if not any(peer != target for peer in peers for target in targets):
            raise ConfigError(
                f"no network links between {', '.join(targets)} and {params['peers']}",
                hint="choose different peers",
            )

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record the existing connections between the targets and their peers."""
        connections = await _connections(cluster, targets, params)
        details: dict[str, JSON] = {"connections": list(connections), "mechanisms": ["sock_diag destroy"]}
        return Injection(self.name, targets, params, details)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Reset every matching connection between the targets and their peers."""
        peers, ports = far_ends(cluster, str(injection.params["peers"])), ports_of(injection.params["ports"])
        await cluster.lab.net.reset(injection.targets, peers, ports)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that there were matching connections, and that none of them still exists."""
        noted = injection.details.get("connections")
        before = {str(connection) for connection in noted} if isinstance(noted, list) else set()
        if not before:
            return Effect(False, f"{', '.join(injection.targets)} had no matching connections")
        now = set(await _connections(cluster, injection.targets, injection.params))
        if left := before & now:
            return Effect(
                False, f"{len(left)} of {len(before)} connections were not reset, including {sorted(left)[0]}"
            )
        return Effect(True, f"{plural(len(before), 'connection')} reset, {len(now)} opened since")

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Do nothing: a reset leaves nothing to undo."""


async def _connections(
    cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]
) -> tuple[str, ...]:
    peers = far_ends(cluster, str(params["peers"]))
    return await cluster.lab.net.connections(targets, peers, ports_of(params["ports"]))


FAULTS: tuple[Fault, ...] = (NetReset(),)
