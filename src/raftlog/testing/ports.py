"""Ports of 127.0.0.1 for servers that are told their port before they start.

A port is reserved by a socket that is bound to it and does not listen. Linux then gives the port to no ``bind`` to
port 0 and no outgoing connection, in any process, and refuses connections to it. A server that sets SO_REUSEADDR, as
servers do, can listen on it, also again after a restart.
"""

from __future__ import annotations

import atexit
import contextlib
import socket

_UNTIL_EXIT = contextlib.ExitStack()
atexit.register(_UNTIL_EXIT.close)


def free_ports(count: int, until: contextlib.ExitStack = _UNTIL_EXIT) -> list[int]:
    """Return free ports, which stay reserved until that stack is closed; by default, until this process ends."""
    ports = []
    for _ in range(count):
        reservation = until.enter_context(socket.socket())
        reservation.bind(("127.0.0.1", 0))
        # Only now: with the option set, the kernel may choose a port that another such socket has.
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        ports.append(reservation.getsockname()[1])
    return ports
