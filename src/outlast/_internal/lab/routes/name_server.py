"""The program that the ``dns`` service runs.

Its arguments are the address to listen on, followed by NAME=ADDRESS for each member.
"""

from __future__ import annotations

import contextlib
import socket
import sys
from collections.abc import Mapping
from typing import Final

from dns import exception, flags, message, rcode, rdatatype, rrset

PORT: Final = 53
QUERY_BYTES_MAX: Final = 4096


def answer(query: bytes, addresses: Mapping[str, str]) -> bytes:
    """Return the reply to a DNS query, with a TTL of 0. Raises dns.exception.DNSException if the query is malformed."""
    asked = message.from_wire(query)
    reply = message.make_response(asked, recursion_available=True)
    reply.flags |= flags.AA
    for question in asked.question:
        address = addresses.get(question.name.to_text(omit_final_dot=True).lower())
        if address is None:
            reply.set_rcode(rcode.NXDOMAIN)
        elif question.rdtype == rdatatype.A:
            reply.answer.append(rrset.from_text(question.name, 0, "IN", "A", address))
    return reply.to_wire()


def main() -> None:
    """Answer DNS queries over UDP until killed."""
    addresses = dict(word.lower().split("=") for word in sys.argv[2:])
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind((sys.argv[1], PORT))
        while True:
            query, peer = server.recvfrom(QUERY_BYTES_MAX)
            with contextlib.suppress(exception.DNSException, OSError):
                server.sendto(answer(query, addresses), peer)
