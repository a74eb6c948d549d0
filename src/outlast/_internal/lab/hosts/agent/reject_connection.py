"""Rejects a PostgreSQL client whose lab host is unreachable, so that the client tries its next host.

Outlast forwards a local port to each lab host, and that port still accepts connections while the host is down.
libpq normally tries the next host in its list only if it cannot connect. If Outlast simply closed the accepted
connection, libpq would give up. However, a recent libpq also moves on when a server reports that it cannot accept
connections now, so this module sends that error.

Sources: PostgreSQL manual, "Message Formats"; ERRCODE_CANNOT_CONNECT_NOW in libpq's fe-connect.c.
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
    """Decline encryption, and answer a PostgreSQL startup message with error 57P03 (cannot_connect_now).

    Clients of other protocols get no answer. Raises OSError or EOFError if the client disconnects.
    """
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
