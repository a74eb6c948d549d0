"""Keeps a user's program in a container from reaching this machine's ports and its network.

Docker's gateway is this machine, and it forwards to the user's network. An internal Docker network would not help: its
containers still reach the gateway, and it cannot publish a lab's ports. So the program's host gives up its routes.

Sources: proc_pid_net(5), rtnetlink(7).
"""

from __future__ import annotations

import contextlib
import errno
import socket
from collections.abc import Iterator
from ipaddress import IPv6Interface
from pathlib import Path
from typing import Final

from outlast._internal.lab.net.rtnetlink import RtNetlink

_MARKER_FILE: Final = "gateway"
_DEVICE: Final = "eth0"
_IPV6_ADDRESSES: Final = Path("/proc/net/if_inet6")
_ALREADY_REMOVED: Final = (errno.ESRCH, errno.EADDRNOTAVAIL)


def note_gateway(host_folder: Path, gateway: str) -> None:
    """Mark a host as one whose gateway leads out of the lab, so that ``block`` acts on it."""
    (host_folder / _MARKER_FILE).write_text(gateway)


def block(host_folder: Path) -> None:
    """Leave a marked host with routes only to the lab's hosts, or exit with the reason why that failed.

    This lasts until the host is powered off, and is safe to repeat.
    """
    marker = host_folder / _MARKER_FILE
    if not marker.exists():
        return
    try:
        with contextlib.closing(RtNetlink()) as netlink:
            netlink.make_unreachable(marker.read_text())
            with _unless_removed():
                netlink.remove_default_route()
            for (
                interface
            ) in _ipv6_interfaces():  # a lab has only IPv4, but a daemon can add IPv6 to every network
                with _unless_removed():
                    netlink.remove_address(socket.if_nametoindex(_DEVICE), interface)
    except OSError as error:
        raise SystemExit(
            f"Outlast cannot block the network outside the lab, so it did not start your program: {error}\n"
            "Use --runtime netns."
        ) from error


@contextlib.contextmanager
def _unless_removed() -> Iterator[None]:
    """Ignore the error of removing something that another worker has already removed."""
    try:
        yield
    except OSError as error:
        if error.errno not in _ALREADY_REMOVED:
            raise


def _ipv6_interfaces() -> list[IPv6Interface]:
    if not _IPV6_ADDRESSES.exists():
        return []
    interfaces = []
    for line in _IPV6_ADDRESSES.read_text().splitlines():
        address, _index, prefix_length, _scope, _flags, device = line.split()
        if device == _DEVICE:
            interfaces.append(IPv6Interface((int(address, 16), int(prefix_length, 16))))
    return interfaces
