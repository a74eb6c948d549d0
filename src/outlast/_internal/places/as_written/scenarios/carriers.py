"""Tells the tour which instances of the proxies, poolers and address holders can stand in for each other."""

from __future__ import annotations

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.drill import ENTRY_HOST
from outlast._internal.base.config.tour import WriteCarrier
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.keepalived import keepalived_of
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.services import running
from outlast._internal.places.as_written.production.client_path import (
    PROXIES,
    PathService,
    entry_addresses,
    is_local,
    services_on_path,
)
from outlast._internal.places.as_written.production.entry import listeners_of, virtual_addresses


def carriers_of(spec: ClusterSpec, stack: Stack) -> tuple[WriteCarrier, ...]:
    """Return the programs that carry the clients' writes, from the outermost proxy to the movers of addresses."""
    services = services_on_path(spec, stack)
    proxies = [service for service in services if service.program in PROXIES]
    entry, _ = entry_addresses(spec)[0]
    carriers, moved = [], set()
    for place, proxy in enumerate(proxies):
        address = entry if proxy.target == ENTRY_HOST else _inner_address(proxy, services, entry)
        mover = _mover(stack, address)
        is_chosen_by_role = proxy.target == "primary" and not mover
        has_address_of_primary = address in virtual_addresses(stack) and not mover
        leaves_host = any(_leaves_host(stack, inner) for inner in proxies[place:])
        if len(proxy.hosts) == 1 and leaves_host and not mover:
            carriers.append(WriteCarrier(program=proxy.program, hosts=proxy.hosts))
        elif is_chosen_by_role or has_address_of_primary or not leaves_host:
            carriers.append(WriteCarrier(program=proxy.program, hosts=proxy.hosts, is_local=True))
        elif mover:
            carriers.append(_behind_address(stack, proxy.program, address, mover))
            moved.add(address)
        else:
            carriers.append(WriteCarrier(program=proxy.program, hosts=proxy.hosts))
    for service in services:
        if service.address in moved:
            carriers.append(_behind_address(stack, service.program, service.address, service.program))
        elif service.address:
            carriers.append(WriteCarrier(program=service.program, hosts=service.hosts, is_local=True))
    return tuple(carriers)


def _inner_address(proxy: PathService, services: list[PathService], entry: str) -> str:
    """Return the virtual address through which an outer proxy reaches this one, or ""."""
    for service in services:
        if service.address not in ("", entry) and set(service.hosts) == set(proxy.hosts):
            return service.address
    return ""


def _leaves_host(stack: Stack, proxy: PathService) -> bool:
    """Return whether the instances of a proxy forward to other hosts."""
    own = [listener for listener in listeners_of(stack) if listener.service.program == proxy.program]
    for listener in own:
        addresses = {str(interface.ip) for interface in listener.service.host.addresses}
        if any(
            not is_local(name) and stack.address_of(name) not in addresses for name, _ in listener.targets
        ):
            return True
    return proxy.program == "pgpool"


def _mover(stack: Stack, address: str) -> str:
    """Return the program that gives an address to any healthy host, or "" if the address follows the primary."""
    if not address:
        return ""
    if _vrrp_priorities(stack, address):
        return "keepalived"
    pools = map(PgpoolInstance.as_run, running(stack, "pgpool"))
    return "pgpool" if any(pool.virtual_address.text == address for pool in pools) else ""


def _vrrp_priorities(stack: Stack, address: str) -> dict[str, float]:
    """Return the priority of each host in an address's VRRP group, even if its file names another address."""
    configurations = map(keepalived_of, running(stack, "keepalived"))
    instances = [instance for configuration in configurations for instance in configuration.instances]
    stated = [instance for instance in instances if address in instance.addresses]
    routers = {instance.settings["virtual_router_id"].text for instance in stated}
    peers = [instance for instance in instances if instance.settings["virtual_router_id"].text in routers]
    return {instance.keepalived.host_name: instance.priority for instance in (*peers, *stated)}


def _behind_address(stack: Stack, program: str, address: str, mover: str) -> WriteCarrier:
    priorities = _vrrp_priorities(stack, address)
    if mover == "pgpool":
        for pool in running(stack, "pgpool"):
            priorities[pool.host.name] = PgpoolInstance.as_run(pool)["wd_priority"].number(1)
    return WriteCarrier(
        program=program,
        hosts=tuple(sorted(priorities, key=lambda host: -priorities[host])),
        address=address,
        mover=mover,
        needs_majority=mover == "pgpool",
    )
