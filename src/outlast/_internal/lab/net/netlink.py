"""A minimal, synchronous netlink client. Errors from the kernel are raised as OSError.

The client works on raw bytes and has no event loop, because it must send a ruleset as one atomic batch and handle tens
of thousands of queued packets per second. Requests for links and addresses are in rtnetlink.py.

Sources: netlink(7), linux/netfilter/nfnetlink.h.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Self

NETLINK_ROUTE: Final = 0
NETLINK_NETFILTER: Final = 12
NLM_F_REQUEST: Final = 0x1
NLM_F_ACK: Final = 0x4
NLM_F_EXCL: Final = 0x200
NLM_F_CREATE: Final = 0x400
NLM_F_APPEND: Final = 0x800
NLMSG_ERROR: Final = 2
HEADER: Final = struct.Struct("=IHHII")  # length, type, flags, sequence, port id

_BATCH_BEGIN: Final = 0x10
_BATCH_END: Final = 0x11
_NESTED: Final = 0x8000
_RECEIVE_BYTES: Final = 64 * 1024
_TIMEOUT_S: Final = 5.0


def attribute(kind: int, payload: bytes) -> bytes:
    """Encode one attribute, padded to a multiple of four bytes."""
    return struct.pack("=HH", len(payload) + 4, kind) + payload + b"\0" * (-len(payload) % 4)


def nested(kind: int, *parts: bytes) -> bytes:
    """Encode an attribute that contains other attributes."""
    return attribute(kind | _NESTED, b"".join(parts))


def number(kind: int, value: int) -> bytes:
    """Encode a 32-bit attribute in network byte order, as netfilter expects."""
    return attribute(kind, struct.pack(">I", value & 0xFFFFFFFF))


def text(kind: int, value: str) -> bytes:
    """Encode a NUL-terminated string attribute."""
    return attribute(kind, value.encode() + b"\0")


@dataclass(frozen=True, slots=True)
class NetlinkMessage:
    """A request to a netfilter subsystem. ``family`` is a protocol family, such as AF_INET or NFPROTO_BRIDGE."""

    subsystem: int
    kind: int
    family: int
    body: bytes
    flags: int = 0
    resource: int = 0

    def encode(self, sequence: int, flags: int) -> bytes:
        return encode(
            (self.subsystem << 8) | self.kind,
            self.flags | flags,
            sequence,
            struct.pack(">BBH", self.family, 0, self.resource) + self.body,
        )


class Netlink:
    """A netlink socket, to netfilter by default. It stays bound to the network namespace in which it was opened."""

    def __init__(self, protocol: int = NETLINK_NETFILTER) -> None:
        self.socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol)
        self.socket.bind((0, 0))
        self.socket.settimeout(_TIMEOUT_S)

    def close(self) -> None:
        """Close the socket. If it serves a packet queue, the kernel drops the packets that are still queued."""
        self.socket.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def request(self, message: NetlinkMessage) -> None:
        """Send one request and wait for the kernel's acknowledgement. Raises OSError."""
        self.request_raw(message.encode(1, NLM_F_REQUEST | NLM_F_ACK))

    def request_raw(self, raw: bytes) -> None:
        """Like ``request``, for an encoded message that has sequence number 1 and the NLM_F_ACK flag."""
        self.socket.send(raw)
        self._acknowledged(1)

    def batch(self, messages: Sequence[NetlinkMessage]) -> None:
        """Apply all the messages as one atomic transaction. Raises OSError."""
        if not messages:
            return
        self.socket.send(encode_batch(messages))
        self._acknowledged(len(messages))

    def _acknowledged(self, sequence: int) -> None:
        """Wait for the acknowledgement of a request. Raise OSError if it or any earlier request failed."""
        while True:
            raw = self.socket.recv(_RECEIVE_BYTES)
            place = 0
            while place + HEADER.size <= len(raw):
                length, kind, _flags, answered, _port = HEADER.unpack_from(raw, place)
                if kind == NLMSG_ERROR:
                    code = -struct.unpack_from("=i", raw, place + HEADER.size)[0]
                    if code:
                        raise OSError(code, os.strerror(code))
                    if answered == sequence:
                        return
                place += (length + 3) & ~3


def encode_batch(messages: Sequence[NetlinkMessage]) -> bytes:
    """Encode a transaction. Only its last message requests an acknowledgement."""
    subsystem = messages[0].subsystem
    last = len(messages)
    raw = [
        encode(_BATCH_BEGIN, NLM_F_REQUEST, 0, struct.pack(">BBH", 0, 0, subsystem)),
        *(
            message.encode(place, NLM_F_REQUEST | (NLM_F_ACK if place == last else 0))
            for place, message in enumerate(messages, start=1)
        ),
        encode(_BATCH_END, NLM_F_REQUEST, last + 1, struct.pack(">BBH", 0, 0, subsystem)),
    ]
    return b"".join(raw)


def encode(kind: int, flags: int, sequence: int, body: bytes) -> bytes:
    """Encode a message with its netlink header."""
    return HEADER.pack(HEADER.size + len(body), kind, flags, sequence, 0) + body
