"""Tests a proxy's read-only port by querying through it, as the application would."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Final

import psycopg
from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.routes.registry import routes
from outlast._internal.postgres.features.primary import TIMEOUT_S, PrimarySession
from outlast._internal.postgres.servers import views
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.results.history.features import FeatureKind, FeatureState

START_MARGIN_S: Final = 2.0
POLL_S: Final = 0.5
_ADVICE: Final = (
    "List every node in the proxy's backend for reads, including the first primary, with a health check that "
    "follows the node's role. Let reads fall back to the primary if it can take their load. Give every proxy that "
    "port, and every proxy's host its virtual address."
)
_REFUSED_ADVICE: Final = (
    "Nothing listened on that port. On every host that can hold its address, check that the proxy binds the port on "
    "that address, and that it is restarted after a crash."
)


@dataclass(frozen=True, slots=True)
class ReadPort:
    """A proxy's port for reads.

    Attributes:
        read: Runs a query through the port, and returns the error, or "" on success. It opens as many connections as
            there are nodes, so that round-robin balancing reaches every node.
        hosts: The hosts that the port may depend on. The port is allowed to fail if one of them is down.
        standbys_min: How many standbys must be up to be sure that at least one of them serves this port.
    """

    read: Callable[[], Awaitable[str]]
    hosts: Collection[str]
    standbys_min: int = 1

    def can_serve_without(self, affected: Collection[str], spec: ClusterSpec) -> bool:
        """Return whether the port should still work while the ``affected`` members are down.

        One condition is that the DCS keeps its quorum, because the proxy's health checks may depend on the DCS to
        determine the nodes' roles.
        """
        standbys = sum(node.name not in affected for node in spec.nodes) - 1
        voters = sum(member.name not in affected for member in spec.dcs)
        has_quorum = not spec.dcs or 2 * voters > len(spec.dcs)
        return has_quorum and standbys >= self.standbys_min and set(self.hosts).isdisjoint(affected)


async def before_faults(
    ports: Mapping[str, ReadPort], primary: PrimarySession, rise_s: float
) -> list[FeatureState]:
    """Return the state of each read port.

    In a new lab, wait up to about ``rise_s`` for a proxy to find the standbys.
    """
    deadline = deadline_ns(rise_s + scaled(START_MARGIN_S))
    states = []
    for name, port in ports.items():
        state = await state_of(name, port, primary)
        while not state.level and now_ns() < deadline:
            await asyncio.sleep(POLL_S)
            state = await state_of(name, port, primary)
        states.append(state)
    return states


async def state_of(name: str, port: ReadPort | None, primary: PrimarySession) -> FeatureState:
    """Return the state of a read port, by running queries through it. ``port`` is None if its proxy was removed."""
    error = await port.read() if port else "its proxy was removed"
    return FeatureState(
        FeatureKind.READ_PORT,
        name,
        0 if error else 1,
        error or "it answers queries",
        _REFUSED_ADVICE if "Connection refused" in error else _ADVICE,
        level_max=min(1, await primary.standby_count()) if port else 0,
        needs=primary.members,
    )


def published_ports(cluster: Cluster) -> dict[str, ReadPort]:
    """Return the read-only port (or database name) of each kind of proxy in a lab, keyed by a description.

    A lab forwards ports on this machine to only one proxy of each kind, so only that proxy is tested.
    """
    services = [service.name for service in cluster.spec.services]
    by_name = {route.name: route for route in routes(cluster)}
    ports: dict[str, ReadPort] = {}
    for route in by_name.values():
        writes = by_name.get(f"{route.kind}-{Role.PRIMARY}", route)
        if route.published_port is not None and route.dsn != writes.dsn:
            database = str(conninfo_to_dict(route.dsn)["dbname"])
            read = partial(_read, cluster, route.published_port, database)
            ports[f"the read port of {route.kind}"] = ReadPort(read, services)
    return ports


async def _read(cluster: Cluster, port: int, database: str) -> str:
    user, timeout_s = cluster.spec.user, scaled(TIMEOUT_S)
    password = cluster.credentials.password(user)
    try:
        for _node in cluster.spec.nodes:
            connection = await views.connect(
                port, database=database, user=user, password=password, timeout_s=timeout_s
            )
            try:
                await views.fetch_within(connection, "SELECT 1", timeout_s)
            finally:
                await connection.close()
    except (psycopg.Error, OSError) as error:
        return one_line(error).rpartition("failed: ")[2]
    return ""
