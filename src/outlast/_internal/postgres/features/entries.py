"""Tests a port, a database or a login by querying through it, as the application would."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import partial
from typing import Final

import psycopg
from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.interfaces.features import ClientEntry
from outlast._internal.lab.routes.registry import routes
from outlast._internal.postgres.features.primary import TIMEOUT_S, PrimarySession
from outlast._internal.postgres.servers import views
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.results.history.features import FeatureKind, FeatureState

START_MARGIN_S: Final = 2.0
DEAD_PORT_MARGIN_S: Final = 10.0
"""The margin for a port that fails a run if it does not start."""
ATTEMPTS_MIN: Final = 3
POLL_S: Final = 0.5
_READ_ADVICE: Final = (
    "List every node in the proxy's backend for reads, including the first primary, with a health check that "
    "follows the node's role. Let reads fall back to the primary if it can take their load. Give every proxy that "
    "port, and every proxy's host its virtual address."
)
_REFUSED_ADVICE: Final = (
    "Nothing listened on that port. On every host that can hold its address, check that the proxy binds the port on "
    "that address, and that it is restarted after a crash."
)
_ADVICE: Final = {
    FeatureKind.READ_PORT: _READ_ADVICE,
    FeatureKind.PORT: "Give every proxy that port, with every node and a health check that follows the node's role.",
    FeatureKind.DATABASE: "Give every pooler that database, with a server that follows a failover, and admit its "
    "clients in every node's pg_hba.",
    FeatureKind.LOGIN: "Give every pooler the same password for that role, and admit it in every node's pg_hba, from "
    "every proxy's address.",
}


def entry_state(kind: FeatureKind, name: str, error: str) -> FeatureState:
    """Return the state of an entry, given the error of a query through it, or ""."""
    advice = _REFUSED_ADVICE if "Connection refused" in error else _ADVICE[kind]
    return FeatureState(kind, name, 0 if error else 1, error or "it answers queries", advice)


async def before_faults(entry: ClientEntry, rise_s: float) -> FeatureState:
    """Return the state of an entry. In a new lab, wait up to about ``rise_s`` for a proxy to find the servers."""
    since_ns, attempts = now_ns(), 1
    while not (state := await entry.probe()).level:
        wait_s = rise_s + scaled(DEAD_PORT_MARGIN_S if state.is_required else START_MARGIN_S)
        if attempts >= ATTEMPTS_MIN and seconds_between(since_ns, now_ns()) > wait_s:
            break
        attempts += 1
        await asyncio.sleep(POLL_S)
    return state


async def after_recovery(
    old: FeatureState, port: ClientEntry | None, primary: PrimarySession
) -> FeatureState:
    """Return the state of a read port. ``port`` is None if its proxy was removed."""
    if port is None:
        return replace(old, level=0, detail="its proxy was removed", level_max=0)
    return replace(await port.probe(), level_max=min(1, await primary.standby_count()), needs=primary.members)


def published_ports(cluster: Cluster) -> dict[str, ClientEntry]:
    """Return the read-only port (or database name) of each kind of proxy in a lab, keyed by a description.

    A lab forwards ports on this machine to only one proxy of each kind, so only that proxy is tested.
    """
    services = [service.name for service in cluster.spec.services]
    by_name = {route.name: route for route in routes(cluster)}
    ports: dict[str, ClientEntry] = {}
    for route in by_name.values():
        writes = by_name.get(f"{route.kind}-{Role.PRIMARY}", route)
        if route.published_port is not None and route.dsn != writes.dsn:
            database = str(conninfo_to_dict(route.dsn)["dbname"])
            name = f"the read port of {route.kind}"
            read = partial(_read, cluster, name, route.published_port, database)
            probe, sample = partial(read, len(cluster.spec.nodes)), partial(read, 1)
            ports[name] = ClientEntry(FeatureKind.READ_PORT, probe, services, sample=sample, route=name)
    return ports


async def _read(cluster: Cluster, name: str, port: int, database: str, count: int) -> FeatureState:
    user, timeout_s = cluster.spec.user, scaled(TIMEOUT_S)
    password = cluster.credentials.password(user)
    try:
        for _ in range(count):
            connection = await views.connect(
                port, database=database, user=user, password=password, timeout_s=timeout_s
            )
            try:
                await views.fetch_within(connection, "SELECT 1", timeout_s)
            finally:
                await connection.close()
    except (psycopg.Error, OSError) as error:
        return entry_state(
            FeatureKind.READ_PORT, name, one_line(error).rpartition("failed: ")[2] or "no answer"
        )
    return entry_state(FeatureKind.READ_PORT, name, "")
