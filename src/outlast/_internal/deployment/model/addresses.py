"""Decides which names and addresses mean the same host, from the files alone. No name is resolved."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, lru_cache
from ipaddress import ip_address
from typing import Final

from outlast._internal.deployment.discovery.markers import BRACKETED
from outlast._internal.deployment.formats.addresses import host_and_port, in_other_domains

_NAME: Final = re.compile(r"(?![x\d]+(\.[x\d]+){3}$)[a-z0-9][\w.-]*")
"""Matches a host name in lower case, but not a placeholder such as ``10.0.0.x``."""


@lru_cache(maxsize=1024)
def ip_version(host: str) -> int | None:
    """Return 4 or 6 for an address, and None for anything else."""
    try:
        return ip_address(host).version
    except ValueError:
        return None


@lru_cache(maxsize=1024)
def _host_of(endpoint: str) -> str:
    """Return an endpoint's host. An IPv6 address without brackets is taken to have no port."""
    bare = endpoint.strip().strip("'\"")
    return bare if ip_version(bare) else host_and_port(endpoint)[0]


@lru_cache(maxsize=1024)
def _normalised(host: str) -> str:
    """Return the usual form of an address or a name, or "" for a wildcard or a placeholder."""
    if ip_version(host):
        address = ip_address(host)
        if address.is_unspecified:
            return ""
        return "localhost" if address.is_loopback else str(address)
    name = host.lower().rstrip(".")
    if name.partition(".")[0] == "localhost" or name.startswith("127."):
        return "localhost"
    return name if _NAME.fullmatch(name) else ""


@dataclass(frozen=True)
class AddressBook:
    """Decides which names and addresses refer to the same host of a deployment.

    Two names in different domains are different hosts. A short name, which lacks some or all of its domain,
    is the same host as a longer name if ``named`` has exactly one such longer name.

    Attributes:
        stated: The entries of the user's ``hosts`` file. Each name or address maps to all addresses of its host.
        hosts: Maps each name or address of a host to the name that the host has in the deployment.
        named: The hosts or endpoints by which the files refer to the cluster's members.
        markers: The words that a script replaces with real values.
    """

    stated: Mapping[str, Sequence[str]]
    hosts: Mapping[str, str]
    named: Collection[str] = ()
    markers: Collection[str] = ()

    @cached_property
    def _full_names(self) -> dict[str, list[str]]:
        """The fully qualified name of each host that has a domain, keyed by the name's first label."""
        hosts = {_normalised(_host_of(endpoint)) for endpoint in self.named}
        by_label: dict[str, list[str]] = {}
        for name in sorted(hosts, key=len, reverse=True):
            if "." in name and not ip_version(name):
                longer = by_label.setdefault(name.partition(".")[0], [])
                if all(in_other_domains(name, other) for other in longer):
                    longer.append(name)
        return by_label

    def machine(self, endpoint: str) -> str:
        """Return the canonical name of an endpoint's host, or "" for a wildcard, a placeholder or an ambiguous name.

        A name keeps its domain only if the domain is needed to distinguish it from another host.
        """
        if BRACKETED.match(endpoint) or any(word in endpoint for word in self.markers):
            return ""
        written = _host_of(endpoint)
        host = _normalised(written)
        if host and written in self.stated:
            return self.stated[written][0]
        if ip_version(host):
            return host
        label = host.partition(".")[0]
        namesakes = self._full_names.get(label, [])
        matches = [name for name in namesakes if not in_other_domains(name, host)]
        if len(matches) > 1:
            return ""
        if matches == namesakes:
            return label
        return matches[0] if matches else host

    def full_name(self, machine: str) -> str:
        """Return the fully qualified form of a name that ``machine()`` returned, or that name if no file has one."""
        return self._full_names.get(machine, [machine])[0]

    def excludes(self, listening: str, host: str) -> bool:
        """Return whether a server that listens on the addresses ``listening`` is certainly unreachable at ``host``."""
        if host in ("", "localhost"):
            return False
        version = ip_version(host)
        return all(
            bound == "localhost" or (version is not None and ip_version(bound) == version and bound != host)
            for bound in map(self.machine, listening.split(","))
        )
