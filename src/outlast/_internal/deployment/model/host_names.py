"""Reads a host's own /etc/hosts, which beats DNS and may have outlived an address."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address
from typing import Final

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.hosts import Stack, StackHost

HOSTS_FILE: Final = "/etc/hosts"


@dataclass(frozen=True, slots=True)
class HostEntry:
    """A name, in lower case, and the IPv4 address that a line of /etc/hosts gives it."""

    name: str
    address: IPv4Address
    at: FileSetting

    def is_on_known_network(self, stack: Stack) -> bool:
        """Return whether the address is in a subnet of the hosts. If not, it may be that of a second interface."""
        return any(self.address in own.network for host in stack.hosts for own in host.addresses)


def host_entries(host: StackHost) -> Iterator[HostEntry]:
    for number, line in enumerate(host.text(HOSTS_FILE).split("\n"), start=1):
        written, *names = re.split(r"\s+", line.partition("#")[0].strip())
        try:
            address = IPv4Address(written)
        except ValueError:
            continue
        at = FileSetting("hosts", host.origin_of(HOSTS_FILE), number, (written,), written)
        yield from (HostEntry(name.lower(), address, at) for name in names)


def misplaced_entries(stack: Stack, host: StackHost) -> Iterator[HostEntry]:
    """Yield the entries for one of the cluster's hosts that has none of the addresses which the file gives it."""
    entries = [entry for entry in host_entries(host) if not entry.address.is_loopback]
    if not entries:
        return
    by_name: dict[str, list[HostEntry]] = {}
    for entry in entries:
        by_name.setdefault(entry.name, []).append(entry)
    by_address: dict[str, list[str]] = {}
    for name, address in stack.names.items():
        by_address.setdefault(address, []).append(name)
    for other in stack.hosts:
        for name in sorted(map(str.lower, {other.name, *by_address.get(other.address, ())})):
            own = by_name.get(name, [])
            if not any(entry.address == interface.ip for entry in own for interface in other.addresses):
                yield from own
