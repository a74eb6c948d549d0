"""Reads a file in the format of /etc/hosts. Source: hosts(5)."""

from __future__ import annotations

from ipaddress import IPv4Address


def addresses_by_name(text: str) -> dict[str, str]:
    """Return the IPv4 address of each name. Loopback addresses and lines that are not entries are left out."""
    addresses: dict[str, str] = {}
    for line in text.splitlines():
        fields = line.partition("#")[0].split()
        if fields and _is_remote_address(fields[0]):
            for name in fields[1:]:
                addresses.setdefault(name, fields[0])  # the first entry counts
    return addresses


def _is_remote_address(word: str) -> bool:
    try:
        address = IPv4Address(word)
    except ValueError:
        return False
    return not (address.is_loopback or address.is_unspecified)
