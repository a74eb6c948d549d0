"""Replacements for ``ip``, ``arping`` and ``ping``, which Pgpool-II's watchdog needs and a machine may lack."""

from __future__ import annotations

import contextlib
import errno
import socket
import struct
import time
from ipaddress import IPv4Address, IPv4Interface
from typing import Final

from outlast._internal.lab.net.rtnetlink import RtNetlink

DEVICE: Final = "eth0"
PING_TIMEOUT_S: Final = 1.0
_ARP: Final = 0x0806
# ARP header: Ethernet, IPv4, address lengths, request
_REQUEST: Final = struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1)


def hold(address: str, *, held: bool) -> None:
    """Add an address to this host if ``held`` is true, or else remove it. This is idempotent. Raises OSError."""
    with RtNetlink() as route:
        change = route.add_address if held else route.remove_address
        try:
            change(socket.if_nametoindex(DEVICE), IPv4Interface(address))
        except OSError as error:
            if error.errno not in (errno.EEXIST, errno.EADDRNOTAVAIL):
                raise


def announce(address: str) -> None:
    """Broadcast a gratuitous ARP for an address. Raises OSError. Source: RFC 5227, "ARP Announcement"."""
    packed = IPv4Address(address).packed
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as wire:
        wire.bind((DEVICE, _ARP))
        own = wire.getsockname()[4]
        wire.sendto(_REQUEST + own + packed + bytes(6) + packed, (DEVICE, _ARP, 0, 0, b"\xff" * 6))


def ping(address: str) -> str:
    """Return the round-trip time to an address, formatted like the last line of ping(8).

    The probe uses TCP, which needs no privileges. A refused connection counts as a response. Raises OSError
    if the host does not respond.
    """
    start = time.monotonic()
    with contextlib.suppress(ConnectionRefusedError):
        socket.create_connection((address, 1), PING_TIMEOUT_S).close()
    took_ms = 1000 * (time.monotonic() - start)
    return f"rtt min/avg/max/mdev = {took_ms:.3f}/{took_ms:.3f}/{took_ms:.3f}/0.000 ms"
