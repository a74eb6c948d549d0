"""The names and addresses by which the user's files refer to each host."""

from __future__ import annotations

import re

from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.stack.facts import host_facts


class HostNames:
    """Finds, masks and exchanges the names of hosts in a text."""

    def __init__(self, stack: Stack) -> None:
        self._by_host: dict[str, list[str]] = {}
        self._hosts: dict[str, str] = {}
        for host in stack.hosts:
            addresses = [str(address.ip) for address in host.addresses]
            aliases = sorted(name for name, address in stack.names.items() if address in addresses)
            self._by_host[host.name] = [host.name, *addresses, host_facts(host)["member"], *aliases]
            for name in self._by_host[host.name]:
                self._hosts.setdefault(name, host.name)
        longest_first = sorted(filter(None, self._hosts), key=len, reverse=True)
        self._name = re.compile(
            rf"(?<![A-Za-z0-9.])(?:{'|'.join(map(re.escape, longest_first))})(?![A-Za-z0-9])"
        )

    def find_hosts(self, text: str) -> list[str]:
        """Return the host of each name or address in a text, in order."""
        return [self._hosts[name] for name in self._name.findall(text)]

    def mask(self, text: str) -> str:
        return self._name.sub("@", text)

    def exchange(self, text: str, first: str, second: str) -> str:
        """Return the text with each name of one host replaced by the corresponding name of the other."""
        counterparts: dict[str, str] = {}
        for own, other in zip(self._by_host[first], self._by_host[second], strict=False):
            counterparts.setdefault(own, other)
            counterparts.setdefault(other, own)
        return self._name.sub(lambda name: counterparts.get(name[0], name[0]), text)
