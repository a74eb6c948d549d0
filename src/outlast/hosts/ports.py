"""Ports of this machine that labs publish, and who else has them."""

from __future__ import annotations

import errno
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast.errors import UnavailableError

GATE: Final = "lab-gate"
"""The process of a lab that listens at its published ports (netns/launch.py)."""

_LISTENS: Final = "0A"
"""The state of a listening socket in /proc/net/tcp. Source: proc_net_tcp of the kernel's documentation."""


def bind_port(name: str, port: int | None, *, else_free: bool = False) -> socket.socket:
    """Return a socket that listens at a port of 127.0.0.1, or at a free one: without a port, and with else_free while
    that is in use. Raises UnavailableError when it is in use.
    """
    listener = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("127.0.0.1", port or 0))
        listener.listen(512)  # with SO_REUSEADDR two sockets can bind one port, and only this fails
    except OSError as error:
        listener.close()
        if else_free and port:
            return bind_port(name, None)
        holder = port_holder(port or 0) if error.errno == errno.EADDRINUSE else ""
        why = f"it is in use by {holder}" if holder else error.strerror
        raise UnavailableError(
            f"cannot use port {port} for {name}: {why}",
            hint=f"free the port, or choose another with --set ports.{name}=PORT (0 picks any free port)",
        ) from error
    return listener


def port_holder(port: int) -> str:
    """Return who listens at a TCP port, in words: a lab that is up, or a program with its pid; "" where that can't be
    seen, as with other users' programs. Looks through all processes: some ms.
    """
    sockets = {f"socket:[{inode}]" for inode in _listening(port)}
    for process in Path("/proc").glob("[0-9]*") if sockets else ():
        try:
            if not any(str(file.readlink()) in sockets for file in (process / "fd").iterdir()):
                continue
            argv = (process / "cmdline").read_bytes().decode(errors="replace").split("\0")
            name = (process / "comm").read_text().strip()
        except OSError:
            continue
        lab = next((Path(word).name for word in argv if Path(word).parent.name == "labs"), None)
        return f"lab {lab}" if lab and name == GATE else f"{name} (pid {process.name})"
    return ""


def _listening(port: int) -> Iterator[str]:
    for table in ("tcp", "tcp6"):
        try:
            lines = Path("/proc/net", table).read_text().splitlines()[1:]
        except OSError:
            continue
        for fields in map(str.split, lines):
            if fields[3] == _LISTENS and int(fields[1].rpartition(":")[2], 16) == port:
                yield fields[9]
