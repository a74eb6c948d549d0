"""Decides whether a temporary copy of a Compose project must move off subnets that this machine already uses."""

from __future__ import annotations

import contextlib
import json
import re
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Network, ip_network
from operator import methodcaller
from pathlib import Path
from typing import Final

from outlast._internal.assess.compose.isolation_keys import ComposeModel
from outlast._internal.lab.hosts.docker.daemon import ask_now

Subnet = IPv4Network | IPv6Network

_ADDRESS: Final = re.compile(r"(?<![\d.])(\d{1,3}(?:\.\d{1,3}){3})(?!\d)(/\d+)?")
_CATCH_ALL_BITS: Final = 8
"""The shortest prefix that counts as a real subnet. Shorter ones are default routes, or a VPN's /1 routes."""


def subnets_in_use() -> list[Subnet]:
    """Return the subnets of Docker's networks, and those to which this machine has a route."""
    networks = ask_now("listing networks", methodcaller("networks"))
    pools = [pool for network in networks for pool in network["IPAM"]["Config"] or ()]
    subnets = [ip_network(pool["Subnet"], strict=False) for pool in pools if pool.get("Subnet")]
    for route in map(str.split, Path("/proc/net/route").read_text().splitlines()[1:]):
        address, mask = (IPv4Address(int(route[column], 16).to_bytes(4, sys.byteorder)) for column in (1, 7))
        subnets.append(ip_network(f"{address}/{mask}", strict=False))
    return [subnet for subnet in subnets if subnet.prefixlen >= _CATCH_ALL_BITS]


def place_subnets(
    model: ComposeModel, in_use: Sequence[Subnet], texts: Iterable[tuple[str, str]]
) -> tuple[list[str], list[str]]:
    """Find the project's networks whose fixed subnets are already in use on this machine.

    Returns two lists. The first names those networks, which must move to other subnets. The second has a message
    "KEY: REASON" for each subnet that is invalid, or that cannot move because a setting or a file mentions an address
    in it.

    Args:
        model: The resolved Compose configuration.
        in_use: The subnets that this machine already uses.
        texts: The names and contents of the files that the containers may read.
    """
    pools = [
        (key, pool)
        for key, network in model.get("networks", {}).items()
        for pool in network.get("ipam", {}).get("config", ())
        if "subnet" in pool
    ]
    mentions = list(_mentions(model, texts)) if pools else []
    moved, refusals = [], []
    for key, pool in pools:
        try:
            subnet = ip_network(pool["subnet"], strict=False)
        except ValueError:
            refusals.append(f"networks.{key}.ipam: {pool['subnet']} is not a subnet")
            continue
        if not any(subnet.overlaps(other) for other in in_use):
            continue
        moved.append(key)
        if place := next((place for place, stated in mentions if stated.overlaps(subnet)), None):
            refusals.append(
                f"networks.{key}.ipam: {subnet} is in use on this machine, and {place} depends on it; "
                "assess the project on a machine where that subnet is free"
            )
    return moved, refusals


def _mentions(model: ComposeModel, texts: Iterable[tuple[str, str]]) -> Iterator[tuple[str, Subnet]]:
    """Yield (location, subnet) for each IPv4 address or range in the services' settings and files."""
    settings: Mapping[str, object] = {
        "configs": model.get("configs"),
        **{f"services.{key}": service | {"networks": None} for key, service in model["services"].items()},
    }
    for place, text in (*((key, json.dumps(value)) for key, value in settings.items()), *texts):
        for address, prefix in _ADDRESS.findall(text):
            with contextlib.suppress(ValueError):
                stated = IPv4Network(address + prefix, strict=False)
                if stated.prefixlen >= _CATCH_ALL_BITS:
                    yield place, stated
