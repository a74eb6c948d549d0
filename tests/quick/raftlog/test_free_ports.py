"""A port that is handed out stays reserved for its server."""

from __future__ import annotations

import contextlib
import socket
import subprocess
import sys

import pytest

from raftlog.testing.ports import free_ports

CROWDED = """
import socket
from pathlib import Path
from raftlog.testing.ports import free_ports

Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("40000 40007")
reserved = free_ports(4)
others = []
try:
    while True:
        others.append(socket.create_server(("127.0.0.1", 0)))
except OSError:
    print(*sorted(reserved + [other.getsockname()[1] for other in others]))
"""


@pytest.mark.lab
def test_no_other_socket_gets_a_reserved_port_even_when_ports_run_out() -> None:
    argv = ["unshare", "--map-root-user", "--net", sys.executable, "-c", CROWDED]
    taken = subprocess.run(argv, capture_output=True, text=True, check=True).stdout.split()
    assert taken == [str(port) for port in range(40000, 40008)]


def test_a_server_can_listen_on_its_port_again_and_connections_are_refused_in_between() -> None:
    with contextlib.ExitStack() as reservations:
        address = ("127.0.0.1", *free_ports(1, reservations))
        for _ in range(2):
            with socket.create_server(address):
                socket.create_connection(address).close()
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection(address)
