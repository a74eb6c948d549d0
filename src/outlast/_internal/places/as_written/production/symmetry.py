"""Decides whether a cluster's nodes are configured alike, so that a drill works the same whichever is the primary.

Files are compared as text, so that settings that Outlast does not parse count too. In case of doubt, the nodes count as
different, which only means that a lab is not reused once its primary has changed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from ipaddress import IPv4Network
from typing import Final

from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.places.as_written.production.entry import entry_of, listeners_of
from outlast._internal.places.as_written.section import StackFacts

_SUBNET: Final = re.compile(r"(\d+(?:\.\d+){3})(?:/|[ \t]+(?=255\.))([\d.]+)")
_QUOTED_ADDRESS: Final = re.compile(r'(?m)^( +(?:listen|connect_address): +)"([\w.-]+:\d{3,})"')
"""Matches needless quotes in Patroni's file. Outlast adds them when it copies one node's file for the others."""


def are_nodes_alike(stack: Stack, facts: StackFacts) -> bool:
    """Return whether swapping the first node with any other node is sure to leave the configuration unchanged.

    If Outlast has listed the servers in the clients' connection string, the two nodes must be swapped there too. See
    ``ListsServers``.
    """
    first, *others = [host for host in stack.hosts if facts["hosts"][host.name]["port"]]
    has_scripts = any(
        file.origin and file.is_executable for host in stack.hosts for file in host.files.values()
    )
    if has_scripts or stack.observed is not None:
        return False
    return all(_are_interchangeable(stack, facts, first, other) for other in others)


def _are_interchangeable(stack: Stack, facts: StackFacts, first: StackHost, other: StackHost) -> bool:
    if first.versions != other.versions or first.files.keys() != other.files.keys():
        return False
    if len(first.addresses) > 1 or len(other.addresses) > 1:
        return False
    for subnet in _subnets(stack):
        if (first.addresses[0].ip in subnet) != (other.addresses[0].ip in subnet):
            return False
    swaps = {
        first.name: other.name,
        first.address: other.address,
        facts["hosts"][first.name]["member"]: facts["hosts"][other.name]["member"],
    }
    swaps |= {new: old for old, new in swaps.items()}
    twins = {first.name: other, other.name: first}
    pairs = [
        (_unquoted_text(host, path), _unquoted_text(twins.get(host.name, host), path))
        for host in stack.hosts
        for path in host.files
    ]
    shared = ["\n".join(f"{name} {address}" for name, address in stack.names.items())]
    shared += [file.text for file in stack.shared_files]
    if not _is_own_server_list(stack, facts["entry"]):
        shared.append(facts["entry"])
    pairs += [(text, text) for text in shared]
    return all(_is_mirrored(text, twin_text, swaps) for text, twin_text in pairs)


def _unquoted_text(host: StackHost, path: str) -> str:
    return _QUOTED_ADDRESS.sub(r"\1\2", host.text(path))


def _is_own_server_list(stack: Stack, entry: str) -> bool:
    """Return whether the clients connect without a proxy, in an order that Outlast has chosen."""
    return entry == entry_of(stack) and not list(listeners_of(stack))


def _is_mirrored(text: str, twin_text: str, swaps: Mapping[str, str]) -> bool:
    """Return whether swapping two nodes' names in `text` gives `twin_text`.

    The order of lines may differ too, but only among lines that are identical apart from the two names.
    """
    names = re.compile(rf"(?<![\w.])(?:{'|'.join(map(re.escape, swaps))})(?!\w)")
    swapped = names.sub(lambda name: swaps[name[0]], text)
    has_same_lines = sorted(swapped.splitlines()) == sorted(twin_text.splitlines())
    return has_same_lines and names.sub("", text) == names.sub("", twin_text)


def _subnets(stack: Stack) -> Iterator[IPv4Network]:
    """Yield the subnets that the configuration files mention.

    A rule for a subnet, as in pg_hba.conf, can treat two nodes differently without naming either of them.
    """
    texts = [file.text for host in stack.hosts for file in host.files.values()]
    if stack.live_settings:
        texts.append(stack.live_settings.text)
    for address, mask in _SUBNET.findall("\n".join(texts)):
        try:
            subnet = IPv4Network(f"{address}/{mask}", strict=False)
        except ValueError:
            continue
        if subnet.num_addresses > 1:
            yield subnet
