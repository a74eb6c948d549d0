"""Lists the sockets of a network namespace, and resets its TCP connections.

Sources: sock_diag(7), linux/inet_diag.h.
"""

from __future__ import annotations

import errno
import ipaddress
import socket
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from outlast._internal.lab.net.netlink import HEADER, NLM_F_ACK, NLM_F_REQUEST, NLMSG_ERROR, Netlink

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_SOCK_DESTROY: Final = 21
_NLM_F_DUMP: Final = 0x300
_NLMSG_DONE: Final = 3
_ESTABLISHED: Final = 1 << 1
_REQUEST: Final = struct.Struct("=BBBxI")  # family, protocol, extensions, states
_SOCKET_BYTES: Final = 48  # struct inet_diag_sockid
_ID_PLACE: Final = 4
_RECEIVE_BYTES: Final = 256 * 1024
_MAPPED: Final = b"\0" * 10 + b"\xff\xff"
_LISTENING: Final = 10
_ANY_STATE: Final = 0xFFFFFFFF
_SHOW_FILE: Final = 2
_FILE_ATTRIBUTE: Final = 1
_UNIX_REQUEST: Final = struct.Struct("=B3xI4xI8x")  # family, states, attributes to show
_UNIX_REPLY: Final = struct.Struct("=xBB15xHII")  # type, state, first attribute, inode, device


@dataclass(frozen=True, slots=True)
class SocketFile:
    """A Unix socket's file: its file system's device as "major:minor", and the low 32 bits of its inode number."""

    device: str
    inode: int


@dataclass(frozen=True, slots=True)
class TcpConnection:
    """One end of an established TCP connection.

    Attributes:
        handle: The kernel's identifier for the socket (struct inet_diag_sockid).
    """

    address: str
    port: int
    peer: str
    peer_port: int
    family: int
    handle: bytes

    def __str__(self) -> str:
        ends = sorted([f"{self.address}:{self.port}", f"{self.peer}:{self.peer_port}"])
        return " ↔ ".join(ends)


def established() -> list[TcpConnection]:
    """Return the established TCP connections of this network namespace. The cost is linear in the socket count."""
    connections: list[TcpConnection] = []
    with Netlink(_NETLINK_SOCK_DIAG) as netlink:
        for family in (socket.AF_INET, socket.AF_INET6):
            body = _REQUEST.pack(family, socket.IPPROTO_TCP, 0, _ESTABLISHED) + b"\0" * _SOCKET_BYTES
            netlink.socket.send(_message(_SOCK_DIAG_BY_FAMILY, _NLM_F_DUMP, body))
            connections += _listed(netlink, family)
    return connections


def destroy(connection: TcpConnection) -> bool:
    """Abort a connection in this network namespace, which sends an RST. Return False if it had already closed."""
    body = _REQUEST.pack(connection.family, socket.IPPROTO_TCP, 0, _ESTABLISHED) + connection.handle
    try:
        with Netlink(_NETLINK_SOCK_DIAG) as netlink:
            netlink.request_raw(_message(_SOCK_DESTROY, NLM_F_ACK, body))
    except OSError as error:
        if error.errno == errno.ENOENT:
            return False
        raise
    return True


def served_files() -> set[SocketFile]:
    """Return the files at which this network namespace's Unix sockets accept connections or datagrams."""
    files = set()
    with Netlink(_NETLINK_SOCK_DIAG) as netlink:
        body = _UNIX_REQUEST.pack(socket.AF_UNIX, _ANY_STATE, _SHOW_FILE)
        netlink.socket.send(_message(_SOCK_DIAG_BY_FAMILY, _NLM_F_DUMP, body))
        for reply in _replies(netlink, "Unix sockets"):
            if len(reply) < _UNIX_REPLY.size:
                continue
            kind, state, attribute, inode, device = _UNIX_REPLY.unpack_from(reply)
            if attribute == _FILE_ATTRIBUTE and (state == _LISTENING or kind == socket.SOCK_DGRAM):
                major, minor = divmod(device, 1 << 20)
                files.add(SocketFile(f"{major}:{minor}", inode))
    return files


def _listed(netlink: Netlink, family: int) -> Iterator[TcpConnection]:
    for reply in _replies(netlink, "TCP connections"):
        handle = reply[_ID_PLACE : _ID_PLACE + _SOCKET_BYTES]
        port, peer_port = struct.unpack_from(">HH", handle)
        address = _address(handle[4:20], family)
        peer = _address(handle[20:36], family)
        yield TcpConnection(address, port, peer, peer_port, family, handle)


def _replies(netlink: Netlink, subject: str) -> Iterator[bytes]:
    while True:
        raw = netlink.socket.recv(_RECEIVE_BYTES)
        place = 0
        while place + HEADER.size <= len(raw):
            length, kind, _flags, _sequence, _port = HEADER.unpack_from(raw, place)
            if kind == _NLMSG_DONE:
                return
            if kind == NLMSG_ERROR:
                code = -struct.unpack_from("=i", raw, place + HEADER.size)[0]
                raise OSError(code, f"the kernel refused to list {subject}")
            yield raw[place + HEADER.size : place + length]
            place += (length + 3) & ~3


def _address(raw: bytes, family: int) -> str:
    """Format an address. An IPv4-mapped IPv6 address is returned in plain IPv4 form."""
    if family == socket.AF_INET:
        return str(ipaddress.IPv4Address(raw[:4]))
    if raw.startswith(_MAPPED):
        return str(ipaddress.IPv4Address(raw[12:]))
    return str(ipaddress.IPv6Address(raw))


def _message(kind: int, flags: int, body: bytes) -> bytes:
    return HEADER.pack(HEADER.size + len(body), kind, NLM_F_REQUEST | flags, 1, 0) + body
