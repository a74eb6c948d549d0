"""Assigns IP addresses and published ports to a cluster's hosts.

The same cluster file always gives the same addresses.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Address, IPv4Network
from itertools import chain
from typing import Protocol

from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.config.fields import problem
from outlast._internal.base.config.formats.base import Path

_FIRST = 11  # the offset in the subnet of the first assigned address, such as 172.28.0.11
_PORT_NAME = re.compile(r"(?P<member>[^/]+)(?:/[a-z][a-z0-9-]*)?")


class Member(Protocol):
    """A host in a cluster: a node, a DCS member or a service."""

    @property
    def name(self) -> str:
        """The member's name, which is unique in the cluster."""
        ...

    @property
    def address(self) -> str:
        """The member's IPv4 address, or "" if none has been assigned yet."""
        ...

    @property
    def port(self) -> int | None:
        """The port on 127.0.0.1 on which to publish the member, or None to use a free port."""
        ...


def check_addresses(subnet: str, located: Sequence[tuple[Path, Member]]) -> None:
    """Reject an address that is outside the subnet, reserved, or used by two members."""
    seen: dict[str, str] = {}
    for path, member in located:
        if not member.address:
            continue
        check_address(subnet, member.address, (*path, "address"))
        if member.address in seen:
            raise problem(f"{member.address} is already used by {seen[member.address]}", *path, "address")
        seen[member.address] = member.name


def check_address(subnet: str, address: str, path: Path) -> None:
    """Reject an address that is outside the subnet, or is its network, gateway or broadcast address.

    Args:
        path: The address's key path in the cluster file, for the error message.
    """
    network = IPv4Network(subnet)
    host = IPv4Address(address)
    if host not in network:
        raise problem(f"{address} is outside the subnet {subnet}", *path)
    if host in (network[0], network[1], network[-1]):
        raise problem(f"{address} is reserved as the network, gateway or broadcast address", *path)


def virtual_address(subnet: str, given: object, members: Sequence[Member], path: Path) -> str:
    """Validate and return the virtual IP address, which moves between members.

    Args:
        given: The configured address. If it is empty, the subnet's second host address is used.
        path: The setting's key path in the cluster file, for error messages.
    """
    try:
        address = str(IPv4Address(str(given)) if given else IPv4Network(subnet)[2])
    except ValueError:
        raise problem(f"{given} is not an IPv4 address", *path) from None
    check_address(subnet, address, path)
    if owner := next((member.name for member in members if member.address == address), None):
        raise problem(f"the virtual address {address} is already used by {owner}", *path)
    return address


def place_members(subnet: str, members: Sequence[Member], reserved: str | None) -> dict[str, str]:
    """Return each member's address by name. A member without a configured address gets the next spare one."""
    spare = spare_addresses(subnet, members, reserved)
    placed: dict[str, str] = {}
    for member in members:
        address = member.address or next(spare, None)
        if address is None:
            raise problem(
                f"the subnet is too small for {len(members)} members", "subnet", hint="use a shorter prefix"
            )
        placed[member.name] = address
    return placed


def spare_addresses(subnet: str, members: Sequence[Member], reserved: str | None) -> Iterator[str]:
    """Yield unused addresses: first from the 11th host address upwards, then the lower ones.

    The first host address is skipped because the lab's bridge uses it.

    Args:
        reserved: An additional address to skip, such as the virtual IP address.
    """
    network = IPv4Network(subnet)
    taken = {reserved, *(member.address for member in members)}
    last = network.num_addresses - 1
    for offset in chain(range(_FIRST, last), range(2, min(_FIRST, last))):
        address = str(network.network_address + offset)
        if address not in taken:
            yield address


def collect_ports(asked: Mapping[str, int], located: Sequence[tuple[Path, Member]]) -> dict[str, int]:
    """Return all fixed ports by name, merging the ``ports`` setting with each member's own ``port``."""
    names = tuple(member.name for _, member in located)
    ports: dict[str, int] = {}
    taken: dict[int, str] = {}

    def pin(name: str, port: int, *path: str | int) -> None:
        if taken.setdefault(port, name) != name:
            raise problem(f"port {port} is already used by {taken[port]}", *path)
        if ports.setdefault(name, port) != port:
            raise problem(
                f"port {port} conflicts with port {ports[name]}, which the ports setting assigns to {name}",
                *path,
            )

    for name, port in asked.items():
        member = _PORT_NAME.fullmatch(name)
        if member is None or member["member"] not in names:
            hint = f"{did_you_mean(name, names)} (or set ports={{}} to use free ports)"
            raise problem(f"unknown node or service {name!r}", "ports", name, hint=hint)
        if port:
            pin(name, port, "ports", name)
    for path, owner in located:
        if owner.port is not None:
            pin(owner.name, owner.port, *path, "port")
    return ports
