"""Lists the TCP connections of this network namespace, with the kernel's counters. Source: sock_diag(7), tcp(7)."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from typing import Final, NamedTuple

_NETLINK_SOCK_DIAG: Final = 4
_BY_FAMILY, _ERROR, _DONE = 20, 2, 3
_DUMP_REQUEST: Final = 0x301
_ESTABLISHED, _SYN_SENT = 1, 2
_INFO: Final = 2

_HEADER: Final = struct.Struct("=IH10x")
_SOCKET: Final = struct.Struct("=BB22x16s20xI4xI")
"""The fields used from inet_diag_msg: family, state, peer address, unacknowledged bytes and inode."""
_ATTRIBUTE: Final = struct.Struct("=HH")
_TCP_INFO: Final = struct.Struct("=44xI4xI72xQ16xII")
"""The fields used from tcp_info.

They are the milliseconds since data was last sent and last received, the bytes received, and the numbers of data
segments received and sent.
"""


class ClientSocket(NamedTuple):
    """One TCP connection, with the kernel's counters.

    Attributes:
        received: The number of data segments received so far. Most replies are one segment.
        sent: The number of data segments sent so far.
        is_waiting: Whether the socket is still connecting, or has sent data since it last received any.
        is_unanswered: Whether the peer's kernel has not yet acknowledged the connection request or the sent data.
    """

    inode: int
    peer: str
    received: int
    received_bytes: int
    sent: int
    is_waiting: bool
    is_unanswered: bool


def tcp_connections() -> list[ClientSocket]:
    """Return the connections that are open or opening. Raises OSError."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
        kernel.settimeout(2)
        # List IPv6 sockets too, because Java uses them to connect to IPv4 addresses.
        messages = [*_dump(kernel, socket.AF_INET), *_dump(kernel, socket.AF_INET6)]
    return [_connection(message) for message in messages]


def _dump(kernel: socket.socket, family: int) -> Iterator[bytes]:
    states = 1 << _ESTABLISHED | 1 << _SYN_SENT
    request = struct.pack("=BBBxI48x", family, socket.IPPROTO_TCP, 1 << _INFO - 1, states)
    kernel.send(struct.pack("=IHH8x", _HEADER.size + len(request), _BY_FAMILY, _DUMP_REQUEST) + request)
    while True:
        reply, at = kernel.recv(1 << 16), 0
        while at < len(reply):
            length, kind = _HEADER.unpack_from(reply, at)
            if kind == _ERROR and family == socket.AF_INET:
                raise OSError("the kernel lacks the module tcp_diag")
            if kind in (_ERROR, _DONE):
                return
            yield reply[at + _HEADER.size : at + length]
            at += length + 3 & ~3


def _connection(message: bytes) -> ClientSocket:
    family, state, address, unacknowledged, inode = _SOCKET.unpack_from(message)
    peer = socket.inet_ntop(family, address[:4] if family == socket.AF_INET else address)
    sent_ms = received_ms = received_bytes = received = sent = 0
    at = _SOCKET.size
    while at < len(message):
        length, kind = _ATTRIBUTE.unpack_from(message, at)
        if kind == _INFO:
            counters = _TCP_INFO.unpack_from(message, at + _ATTRIBUTE.size)
            sent_ms, received_ms, received_bytes, received, sent = counters
        at += length + 3 & ~3
    is_unanswered = state == _SYN_SENT or unacknowledged > 0
    is_waiting = is_unanswered or sent_ms < received_ms
    return ClientSocket(
        inode, peer.removeprefix("::ffff:"), received, received_bytes, sent, is_waiting, is_unanswered
    )
