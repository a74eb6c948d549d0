"""A word to clients of PostgreSQL whose host in the lab does not answer: try the next one.

A published port is open while its host is dead, so libpq, which goes on to the next host of its list only when it
could not connect, would give up. It also goes on when a server says that it cannot take connections now.
Source: PostgreSQL manual, "Message Formats"; libpq's fe-connect.c, ERRCODE_CANNOT_CONNECT_NOW.
"""

from __future__ import annotations

import asyncio
import struct
from typing import Final

_ENCRYPTION: Final = (80877103, 80877104)  # SSLRequest, GSSENCRequest
_VERSION: Final = 3
_START_BYTES_MAX: Final = 10_000
_FIELDS: Final = {
    "S": "FATAL",
    "V": "FATAL",
    "C": "57P03",
    "M": "the lab host is unreachable",
}


async def send_to_next_host(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Answer a client's first messages, if they are PostgreSQL's. Raises OSError, EOFError when it leaves."""
    while True:
        length, code = struct.unpack(">ii", await reader.readexactly(8))
        if code not in _ENCRYPTION:
            break
        writer.write(b"N")
    if code >> 16 != _VERSION or not 8 <= length <= _START_BYTES_MAX:
        return
    await reader.readexactly(length - 8)
    fields = b"".join(f"{kind}{text}".encode() + b"\0" for kind, text in _FIELDS.items()) + b"\0"
    writer.write(b"E" + struct.pack(">i", len(fields) + 4) + fields)
    await writer.drain()
