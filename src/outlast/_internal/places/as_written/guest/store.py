"""Queries the DCS member on a host.

Each public function runs as a program in the host's network namespace, outside the sandbox, and needs no DCS login.
"""

from __future__ import annotations

import contextlib
import json
import re
import socket
import ssl
import sys
from pathlib import Path
from typing import Final

CERTIFICATE: Final = "client.pem"
TIMEOUT_S: Final = 2.0
_LISTENING: Final = "0A"
_USUAL_CLIENT_PORTS: Final = (2181, 2379, 8500, 8501)
_QUESTIONS: Final = {
    "etcd": (b"GET /metrics HTTP/1.0\r\n\r\n", r"etcd_server_is_leader (\d)"),
    "consul": (b"GET /v1/status/leader HTTP/1.0\r\n\r\n", r'"([\d.]*)'),
    "zookeeper": (b"srvr", r"Mode: (\w+)"),
}


def ports() -> int:
    """Print the ports on which the DCS member listens.

    The command-line arguments are the name of the DCS program, such as ``etcd``, and then its PIDs.
    """
    print(*(port for port, _ in _listeners()))
    return 0


def role() -> int:
    """Print ``leader`` or ``follower``, or nothing if the DCS member does not answer.

    The command-line arguments are the program's name and its PIDs.
    """
    if answer := _first_answer(*_QUESTIONS[sys.argv[1]]):
        leads = answer[1] in ("1", "leader", "standalone") or _is_own_address(answer[1])
        print("leader" if leads else "follower")
    return 0


def member_id() -> int:
    """Print the ID of the etcd member, or nothing if it does not answer.

    The command-line arguments are the program's name and its PIDs.
    """
    if answer := _first_answer(_post("/v3/maintenance/status", "{}"), r'.*"member_id":\s*"(\d+)"'):
        print(answer[1])
    return 0


def hand_over() -> int:
    """Ask etcd's leader to transfer its leadership.

    The command-line arguments are the successor's member ID, and then the PIDs of the leader's processes.
    """
    request = _post("/v3/maintenance/transfer-leadership", json.dumps({"targetID": sys.argv[1]}))
    _first_answer(request, r"HTTP/\S+ 200")
    return 0


def _post(path: str, body: str) -> bytes:
    return f"POST {path} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


def _first_answer(question: bytes, pattern: str) -> re.Match[str] | None:
    listeners = _listeners()
    on_usual_ports = [listener for listener in listeners if listener[0] in _USUAL_CLIENT_PORTS]
    for port, address in on_usual_ports or listeners:
        tls_choices = (False, True) if Path(CERTIFICATE).exists() else (False,)
        for uses_tls in tls_choices:
            try:
                answer = _ask(address, port, question, pattern, uses_tls=uses_tls)
            except TimeoutError:
                return None
            except OSError:
                continue
            if answer:
                return answer
    return None


def _is_own_address(address: str) -> bool:
    return bool(re.search(rf" {re.escape(address)}\s+/32 host LOCAL", Path("/proc/net/fib_trie").read_text()))


def _listeners() -> list[tuple[int, str]]:
    opened = set()
    for link in (link for pid in sys.argv[2:] for link in Path("/proc", pid).glob("fd/*")):
        with contextlib.suppress(OSError):  # the descriptor was closed meanwhile
            opened.add(str(link.readlink()))
    found = []
    for table in Path("/proc/net").glob("tcp*"):
        for fields in map(str.split, table.read_text().splitlines()[1:]):
            if fields[3] == _LISTENING and f"socket:[{fields[9]}]" in opened:
                address, port = fields[1].split(":")
                found.append((int(port, 16), socket.inet_ntoa(bytes.fromhex(address[-8:])[::-1])))
    return sorted(found)


def _ask(address: str, port: int, question: bytes, pattern: str, *, uses_tls: bool) -> re.Match[str] | None:
    connection = socket.create_connection((address, port), TIMEOUT_S)
    if uses_tls:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # No verification is needed: the port was found among the DCS process's own sockets.
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(CERTIFICATE)
        connection = context.wrap_socket(connection)
    with connection, connection.makefile(errors="replace") as answer:
        connection.sendall(question)
        for line in answer:  # Read line by line, because etcd's peer port never closes the connection.
            if (found := re.match(pattern, line)) or re.match(r"HTTP/\S+ [45]", line):
                return found
    return None
