"""Parses and compares the host names and addresses in configuration files."""

from __future__ import annotations

import ipaddress
import re
from functools import lru_cache
from typing import Final

LOOPBACK: Final = ("localhost", "127.0.0.1", "::1", "0.0.0.0", "")
WILDCARDS: Final = ("", "*", "0.0.0.0", "::")
_OCTET: Final = r"(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
ADDRESS: Final = re.compile(rf"(?<![\w.])(?:{_OCTET}\.){{3}}{_OCTET}(?!\w|\.\w)")
DOCKER_DNS: Final = "127.0.0.11"


@lru_cache(maxsize=4096)
def is_address(host: str) -> bool:
    """Return whether a host is an IPv4 address that a lab can assign."""
    try:
        address = ipaddress.IPv4Address(host)
    except ValueError:
        return False
    return not address.is_loopback and not address.is_unspecified


def host_and_port(text: str, default: int | None = None) -> tuple[str, int | None]:
    """Split ``host:port``, ``[::1]:5432`` or ``http://host:port/…`` into host and port.

    The port defaults to ``default``.
    """
    text = text.strip().strip("'\"").rpartition("://")[2].partition("/")[0]
    host, colon, port = text.rpartition(":")
    if colon and port.isdecimal():
        return host.strip("[]"), int(port)
    return text.strip("[]"), default


def machine_of(host: str) -> str:
    """Normalise a host for comparison: return its IP address, its name without the domain, or ``localhost``."""
    if host in LOOPBACK or host.startswith("127."):
        return "localhost"
    return host if is_address(host) or ":" in host else host.partition(".")[0].lower()


def in_other_domains(name: str, other: str) -> bool:
    """Return whether two names with the same first label are in different domains, like db1.east and db1.west.

    The result is False if one name merely extends the other, like db1 and db1.east, or if ``name`` is localhost.
    """
    short, long = sorted((f"{host.lower().rstrip('.')}." for host in (name, other)), key=len)
    return machine_of(name) != "localhost" and not long.startswith(short)
