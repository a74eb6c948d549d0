"""The programs that PostgreSQL's faults run on a host; see ``drill.faults.process.host_agents``."""

from __future__ import annotations

import contextlib
import itertools
import select
import signal
import socket
import struct
import sys
import time
from pathlib import Path

from outlast._internal.drill.faults.process.host_agents import exit_cleanly, send_signal


def guard_replay() -> int:
    """Send SIGCONT to a standby's stopped startup process as soon as a promotion or a shutdown is requested.

    The process's pid is the only command-line argument. A fault stopped the process to imitate a pause of WAL
    replay. A real pause does not block a promotion or a shutdown, so the imitation must not either. The postmaster
    signals the process in either case, and this function watches for that pending signal.
    """
    pid = int(sys.argv[1])
    needed = sum(1 << (number - 1) for number in (signal.SIGTERM, signal.SIGQUIT, signal.SIGUSR2))
    signal.signal(signal.SIGTERM, exit_cleanly)
    try:
        with contextlib.suppress(OSError):  # The process has exited.
            while True:
                status = Path(f"/proc/{pid}/status").read_text()
                if int(status.partition("ShdPnd:")[2].split()[0], 16) & needed:
                    break
                time.sleep(0.05)
    finally:
        send_signal(pid, signal.SIGCONT)
    return 0


def hold_connections() -> int:
    """Hold connections open without ever answering the password request.

    The arguments are a comma-separated list of addresses to try in turn, the port, the number of connections,
    the user and the database. Each connection occupies a slot until the server's authentication_timeout closes it,
    and is then reopened.
    """
    addresses, port, wanted = itertools.cycle(sys.argv[1].split(",")), int(sys.argv[2]), int(sys.argv[3])
    settings = f"user\0{sys.argv[4]}\0database\0{sys.argv[5]}\0\0".encode()
    hello = struct.pack("!II", len(settings) + 8, 196608) + settings  # protocol 3.0
    held: dict[int, socket.socket] = {}
    poller = select.poll()  # select() cannot watch a descriptor above 1023.
    while True:
        for descriptor, _events in poller.poll(50 if held else 0):
            with contextlib.suppress(OSError):
                if held[descriptor].recv(65536):
                    continue  # This is the password request.
            poller.unregister(descriptor)
            held.pop(descriptor).close()
        address = next(addresses)
        while len(held) < wanted:
            try:
                connection = socket.create_connection((address, port), 1)
                connection.sendall(hello)
                held[connection.fileno()] = connection
                poller.register(connection, select.POLLIN)
            except OSError:
                break
        time.sleep(0.02)
