"""What Pgpool-II's watchdog needs of ``ip``, ``arping`` and ``ping``, which a machine need not have."""

from __future__ import annotations

import contextlib
import errno
import socket
import struct
import time
from ipaddress import IPv4Address, IPv4Interface
from typing import Final

from outlast.net.rtnetlink import RtNetlink

DEVICE: Final = "eth0"
PING_TIMEOUT_S: Final = 1.0
_ARP: Final = 0x0806
_REQUEST: Final = struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1)  # Ethernet, IPv4, their lengths, a request


def hold(address: str, *, held: bool) -> None:
    """Add an address to this host or remove it, unless that is so already. Raises OSError."""
    with RtNetlink() as route:
        change = route.add_address if held else route.remove_address
        try:
            change(socket.if_nametoindex(DEVICE), IPv4Interface(address))
        except OSError as error:
            if error.errno not in (errno.EEXIST, errno.EADDRNOTAVAIL):
                raise


def announce(address: str) -> None:
    """Tell all neighbours that this host has an address. Raises OSError. Source: RFC 5227, "ARP Announcement"."""
    packed = IPv4Address(address).packed
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as wire:
        wire.bind((DEVICE, _ARP))
        own = wire.getsockname()[4]
        wire.sendto(_REQUEST + own + packed + bytes(6) + packed, (DEVICE, _ARP, 0, 0, b"\xff" * 6))


def ping(address: str) -> str:
    """Return the round trip to an address as the last line of ping(8) has it. Raises OSError when it is silent.

    It tries TCP, which needs no privilege: a host that refuses the connection has answered.
    """
    start = time.monotonic()
    with contextlib.suppress(ConnectionRefusedError):
        socket.create_connection((address, 1), PING_TIMEOUT_S).close()
    took_ms = 1000 * (time.monotonic() - start)
    return f"rtt min/avg/max/mdev = {took_ms:.3f}/{took_ms:.3f}/{took_ms:.3f}/0.000 ms"
