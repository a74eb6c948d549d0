"""Reserves ports on 127.0.0.1 for servers that need to know their port before they start.

A port is reserved by a socket that is bound to it but does not listen. Linux then refuses connections to the
port, and does not assign it to a ``bind`` to port 0 or to an outgoing connection in any process. A server
that sets SO_REUSEADDR, as servers normally do, can still listen on it, even after a restart.
"""

from __future__ import annotations

import atexit
import contextlib
import socket

_UNTIL_EXIT = contextlib.ExitStack()
atexit.register(_UNTIL_EXIT.close)


def free_ports(count: int, until: contextlib.ExitStack = _UNTIL_EXIT) -> list[int]:
    """Return free ports, which stay reserved until ``until`` is closed. By default, that is when the process exits."""
    ports = []
    for _ in range(count):
        reservation = until.enter_context(socket.socket())
        reservation.bind(("127.0.0.1", 0))
        # Set SO_REUSEADDR only after binding. Otherwise the kernel could choose a port that another
        # reservation holds.
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        ports.append(reservation.getsockname()[1])
    return ports
