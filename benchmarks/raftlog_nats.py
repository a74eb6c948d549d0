"""The second peer of ``bench raftlog``: NATS JetStream with three replicas that sync before they acknowledge.

That takes ``sync_interval: always``, which nats-server has since 2.10 (Debian 13).
"""

from __future__ import annotations

import contextlib
import json
import re
import secrets
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from benchmarks.raftlog_clients import MESSAGE_BYTES, Load
from raftlog.testing.local_cluster import free_ports, wait_for

_CONNECT = b'CONNECT {"verbose":false}\r\nSUB %b.* 1\r\n'
_STREAM = {"name": "bench", "subjects": ["bench"], "num_replicas": 3, "storage": "file"}


def find_nats() -> tuple[str, str] | None:
    """Return the path and version of nats-server; None when there is none that can sync before it acknowledges."""
    program = shutil.which("nats-server")
    if program is None:
        return None
    text = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
    version = re.findall(r"\d+", text)[:3]
    return (program, ".".join(version)) if tuple(map(int, version)) >= (2, 10) else None


@contextlib.contextmanager
def nats_cluster(folder: Path, program: str) -> Iterator[str]:
    """Run three servers with one stream; yield the address of the stream's leader."""
    ports = free_ports(6)
    routes = [f"nats://127.0.0.1:{port}" for port in ports[3:]]
    with contextlib.ExitStack() as stack:
        for n in range(3):
            settings = {
                "server_name": str(ports[n]),
                "listen": f"127.0.0.1:{ports[n]}",
                "log_file": str(folder / f"nats{n}.log"),
                "jetstream": {"store_dir": str(folder / f"nats{n}"), "sync_interval": "always"},
                "cluster": {"name": "bench", "listen": f"127.0.0.1:{ports[3 + n]}", "routes": routes},
            }
            path = folder / f"nats{n}.conf"
            path.write_text(json.dumps(settings, indent=1))
            process = subprocess.Popen([program, "--config", str(path)], stdin=subprocess.DEVNULL)
            stack.callback(process.wait)
            stack.callback(process.kill)
        yield f"127.0.0.1:{wait_for('the stream', lambda: _stream(ports[0]).get('cluster', {}).get('leader'), 60)}"


def _stream(port: int) -> dict[str, Any]:
    """Create the stream if it is missing. Return the server's description of it, which is empty until it is ready."""
    body = json.dumps(_STREAM).encode()
    request = b"PUB $JS.API.STREAM.CREATE.bench reply.0 %d\r\n%b\r\n" % (len(body), body)
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 2) as connection:
        connection.sendall(_CONNECT % b"reply" + request)
        with connection.makefile("rb") as lines:
            return dict(next((json.loads(line) for line in lines if line.startswith(b"{")), {}))
    return {}


class NatsLoad(Load):
    """A publish of 256 bytes to the stream; JetStream acknowledges it on its reply subject."""

    def greet(self) -> None:
        self._inbox = secrets.token_hex(4).encode()
        self._subject = b""
        self._transport.write(_CONNECT % self._inbox)

    def request(self, number: int) -> bytes:
        return b"PUB bench %b.%d %d\r\n%b\r\n" % (self._inbox, number, MESSAGE_BYTES, b"x" * MESSAGE_BYTES)

    def data_received(self, data: bytes) -> None:
        *lines, self._buffer = (self._buffer + data).split(b"\r\n")
        numbers: list[int] = []
        for line in lines:
            if line.startswith(b"MSG "):
                self._subject = bytes(line.split()[1])
            elif line.startswith(b"{"):
                numbers.append(int(self._subject.rpartition(b".")[2]))
                self.failed += b'"error"' in line
            elif line == b"PING":
                self._transport.write(b"PONG\r\n")
        if numbers:
            self.answered(numbers)
