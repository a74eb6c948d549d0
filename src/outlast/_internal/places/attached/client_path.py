"""Checks what the clients need besides healthy servers: their entry point, and the hosts' other services."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

import psycopg

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.remote import ask
from outlast._internal.lab.hosts.attached.transport import SSH
from outlast._internal.lab.interfaces.hops import StuckHop
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.spec import AttachedSpec
from outlast._internal.postgres.hops.layout import Hop
from outlast._internal.postgres.hops.probes import read_only_primary, waiting_commit
from outlast._internal.postgres.servers.any_encoding import open_connection
from outlast._internal.postgres.servers.remote_probe import LOOK_TIMEOUT_S, one_line
from outlast._internal.postgres.servers.views import fetch_within

_INACTIVE: Final = """
for unit; do [ "$(systemctl show --value -p SubState "$unit")" = running ] || record inactive "$unit"; done
"""
"""A shell script that reports which of the systemd units in its arguments are not running.

It checks SubState, because an init script's unit stays active after its program has exited.
"""


async def route_trouble(cluster: AttachedServers) -> str:
    """Return why the clients' entry point does not lead to a primary, or "" if it does or is not checked."""
    if cluster.attached.client_machines:
        # The clients run on other machines, and this machine may be unable to reach their entry point. The drill
        # checks the entry point from those machines instead.
        return ""
    dsn = cluster.routes()[0].dsn
    try:
        async with await open_connection(dsn, autocommit=True, prepare_threshold=None) as client:
            ((is_standby,),) = await fetch_within(
                client, "SELECT pg_is_in_recovery()", scaled(LOOK_TIMEOUT_S)
            )
    except (psycopg.Error, OSError) as error:
        return f"the clients' entry point does not reach the primary: {one_line(error)}"
    return "the clients' entry point leads to a standby" if is_standby else ""


async def stuck_on_path(
    cluster: AttachedServers, entry_host: Callable[[], Awaitable[str | None]]
) -> StuckHop | None:
    """Return the stuck hop, as far as the primary, the entry point and the proxies' units show it.

    Outlast does not log in from the user's hosts, so it cannot tell which of two running proxies fails.
    """
    if (primary := await cluster.primary()) is None:
        return None
    if stuck := await waiting_commit(cluster, primary) or await read_only_primary(cluster, primary):
        return stuck
    if not cluster.attached.hosts or not (trouble := await route_trouble(cluster)):
        return None
    holder = await entry_host()
    for host in cluster.attached.hosts:
        if host.name not in (holder, primary) or not str(host.via).startswith(SSH):
            continue
        on_path = ("haproxy", "pgpool", "pgbouncer") if host.name == holder else ("pgbouncer",)
        units = {unit: program for program, unit in host.units.items() if unit and program in on_path}
        records = await ask(cluster.attached.machine_access(host.name), _INACTIVE, units)
        if stopped := [program for unit, program in units.items() if unit in records["inactive"]]:
            return StuckHop(host.name, stopped[0], f"{Hop(host.name, stopped[0])} was not running.", "down")
    if holder is None:
        return None
    return StuckHop(
        holder, "", f"{holder} held the clients' address and {primary} was the primary, but {trouble}."
    )


async def unit_trouble(attached: AttachedSpec) -> str:
    """Describe the systemd units that ran when the cluster was attached but are stopped now, or return ""."""
    try:
        stopped = await stopped_units(attached)
    except HostError as error:
        return error.message
    return "; ".join(f"{unit} is not running on {host}" for host, units in stopped.items() for unit in units)


async def stopped_units(attached: AttachedSpec) -> dict[str, list[str]]:
    """Return, by SSH host, the units that were recorded at attach time and are not running. Raises HostError."""
    hosts = [host for host in attached.hosts if str(host.via).startswith(SSH)]
    answers = await asyncio.gather(
        *(
            ask(attached.machine_access(host.name), _INACTIVE, filter(None, host.units.values()))
            for host in hosts
        )
    )
    found = {host.name: list(records["inactive"]) for host, records in zip(hosts, answers, strict=True)}
    return {host: units for host, units in found.items() if units}
