"""Which member gets which address and published port: the same for the same document, always."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Address, IPv4Network
from itertools import chain
from typing import Protocol

from outlast.config.document import did_you_mean
from outlast.config.fields import problem
from outlast.config.formats.base import Path

_FIRST = 11  # so that the first node of 172.28.0.0/24 is 172.28.0.11
_PORT_NAME = re.compile(r"(?P<member>[^/]+)(?:/[a-z][a-z0-9-]*)?")


class Member(Protocol):
    """What has a place in a cluster: a node, a member of its DCS, a service."""

    @property
    def name(self) -> str:
        """Its own among them all."""
        ...

    @property
    def address(self) -> str:
        """Where it is; "" while it has no place."""
        ...

    @property
    def port(self) -> int | None:
        """The port of 127.0.0.1 that it asks to be published on; None for a free one."""
        ...


def check_addresses(subnet: str, located: Sequence[tuple[Path, Member]]) -> None:
    """Refuse an address outside the subnet, one that is not a host's, and one given twice."""
    seen: dict[str, str] = {}
    for path, member in located:
        if not member.address:
            continue
        check_address(subnet, member.address, (*path, "address"))
        if member.address in seen:
            raise problem(f"{member.address} is already used by {seen[member.address]}", *path, "address")
        seen[member.address] = member.name


def check_address(subnet: str, address: str, path: Path) -> None:
    """Refuse an address outside the subnet and one that is not a host's. path: where it was written."""
    network = IPv4Network(subnet)
    host = IPv4Address(address)
    if host not in network:
        raise problem(f"{address} is outside the subnet {subnet}", *path)
    if host in (network[0], network[1], network[-1]):
        raise problem(f"{address} is reserved as the network, gateway or broadcast address", *path)


def virtual_address(subnet: str, given: object, members: Sequence[Member], path: Path) -> str:
    """Return the address that moves between members: the one given at path, else the subnet's second. Checks it."""
    try:
        address = str(IPv4Address(str(given)) if given else IPv4Network(subnet)[2])
    except ValueError:
        raise problem(f"{given} is not an IPv4 address", *path) from None
    check_address(subnet, address, path)
    if owner := next((member.name for member in members if member.address == address), None):
        raise problem(f"the virtual address {address} is already used by {owner}", *path)
    return address


def place_members(subnet: str, members: Sequence[Member], reserved: str | None) -> dict[str, str]:
    """Return the address of each member by name: the one it was given, else the next spare one in order."""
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
    """Yield addresses that no member has: upwards from the 11th, then those below it.

    The first address is left to the lab's bridge. reserved: one more that nobody gets.
    """
    network = IPv4Network(subnet)
    taken = {reserved, *(member.address for member in members)}
    last = network.num_addresses - 1
    for offset in chain(range(_FIRST, last), range(2, min(_FIRST, last))):
        address = str(network.network_address + offset)
        if address not in taken:
            yield address


def collect_ports(asked: Mapping[str, int], located: Sequence[tuple[Path, Member]]) -> dict[str, int]:
    """Return every pinned port: the ports mapping joined with what members say of themselves."""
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
