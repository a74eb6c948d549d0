"""Finds the services that a boot may start before the host has the address on which they listen.

A lab's host has its address before its first service starts. Source: systemd.special(7), network-online.target.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.formats.addresses import host_and_port
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.etcd import member_of
from outlast._internal.deployment.model.patroni import local_config
from outlast._internal.deployment.model.pgbouncer import pgbouncer_of
from outlast._internal.deployment.services import HostService, services_at_boot

_ONLINE: Final = "network-online.target"
_REMEDY: Final = f"add Wants={_ONLINE} and After={_ONLINE}"
_PACKAGES_THAT_WANT_IT: Final = ("etcd", "haproxy", "keepalived")


def note_network_races(stack: Stack) -> None:
    """Record each such service that has a unit of the user's, and PostgreSQL even if the lab supplies its unit."""
    for host in stack.hosts if stack.is_by_host else ():
        if host.allows_nonlocal_bind():
            continue
        services = services_at_boot(host)
        for service in services:
            is_safe = _awaits_network(service, services) or _retries_for_good(service)
            is_known = service.has_own_unit or service.program == "postgres"
            if is_known and not is_safe and _binds_own_address(stack, service):
                stack.differences.append(_race_of(service))


def _race_of(service: HostService) -> LabDifference:
    host, unit = service.host, service.unit
    return LabDifference(
        file=host.origin_of(unit.paths[0]) or host.name,
        yours=f"a boot may start {unit.name}.service before the host has its address",
        lab=f"a lab's host has it at once; {_REMEDY}",
        is_guess=True,
    )


def _awaits_network(service: HostService, services: list[HostService]) -> bool:
    """Return whether a service starts after the network is up, by its own unit or through one that it follows.

    The target is reached only if some unit wants it.
    """
    is_wanted = any(_ONLINE in " ".join(own.unit.all("Wants", "Requires")).split() for own in services)
    is_wanted |= any(own.program in _PACKAGES_THAT_WANT_IT and not own.has_own_unit for own in services)
    earlier = [service]
    for reached in earlier:  # the list grows during the loop
        if _ONLINE in " ".join(reached.unit.all("After")).split():
            return is_wanted
        earlier += [own for own in services if reached.unit.starts_after(own.unit) and own not in earlier]
    return False


def _retries_for_good(service: HostService) -> bool:
    """Return whether systemd restarts a program until it can listen. PostgreSQL starts without the address."""
    unit = service.unit
    if service.program == "postgres" or unit.get("Restart") not in ("always", "on-failure"):
        return False
    starts_max = unit.seconds("StartLimitBurst", default=5)
    interval_s = unit.seconds("StartLimitInterval", "StartLimitIntervalSec", default=10)
    return not starts_max or starts_max * unit.seconds("RestartSec", default=0.1) >= interval_s


def _binds_own_address(stack: Stack, service: HostService) -> bool:
    own = {str(address.ip) for address in service.host.addresses}
    return any(stack.address_of(name.strip()) in own for name in _listening_hosts(stack, service))


def _listening_hosts(stack: Stack, service: HostService) -> Iterator[str]:
    """Yield the names and addresses on which a service's program listens."""
    if not service.config and service.program != "etcd":
        return
    match service.program:
        case "patroni":
            for key in ("restapi.listen", "postgresql.listen"):
                yield from host_and_port(local_config(service).settings[key].text)[0].split(",")
        case "etcd":
            for option in ("listen-client-urls", "listen-peer-urls"):
                yield from (host_and_port(url)[0] for url in member_of(service).urls(option))
        case "pgbouncer":
            yield from pgbouncer_of(service).listen_addresses
        case "haproxy":
            for config in Deployment.of(stack).haproxy:
                if config.service.host.name == service.host.name:
                    yield from (port.host for port in config.ports)
        case "postgres" | "pgpool":
            yield from service.settings().get("listen_addresses", "").split(",")
