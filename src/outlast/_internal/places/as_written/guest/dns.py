"""A minimal DNS server (RFC 1035) that answers from /etc/hosts.

It stands in for Docker's name server, which the ``resolvers`` section of the user's haproxy.cfg may name.
"""

from __future__ import annotations

import contextlib
import socket
import struct
from typing import Final

from outlast._internal.deployment.formats.addresses import DOCKER_DNS

_HEADER_BYTES: Final = 12
_FOUND, _NO_SUCH_NAME = 0x8580, 0x8583


def main() -> None:
    """Serve until the host is powered off."""
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind((DOCKER_DNS, 53))
        while True:
            query, client = server.recvfrom(4096)
            with contextlib.suppress(IndexError, ValueError, OSError):
                server.sendto(_reply(query), client)


def _reply(query: bytes) -> bytes:
    labels, end = [], _HEADER_BYTES
    while length := query[end]:
        labels.append(query[end + 1 : end + 1 + length].decode())
        end += 1 + length
    question, flags, answer = query[_HEADER_BYTES : end + 5], _FOUND, b""
    try:
        address = socket.inet_aton(socket.gethostbyname(".".join(labels)))
        if question.endswith(b"\0\1\0\1"):  # type A, class IN
            answer = struct.pack("!3HIH", 0xC000 | _HEADER_BYTES, 1, 1, 600, len(address)) + address
    except OSError:
        flags = _NO_SUCH_NAME
    return query[:2] + struct.pack("!5H", flags, 1, bool(answer), 0, 0) + question + answer
