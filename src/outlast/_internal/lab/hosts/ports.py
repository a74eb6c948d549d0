"""Binds the local ports that labs publish, and finds out which process holds a port that is in use."""

from __future__ import annotations

import contextlib
import errno
import os
import re
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.lab.hosts.own_container import is_in_container

GATE: Final = "lab-gate"
"""The name of a lab's port forwarder process, which listens on its published ports (see netns/launch.py)."""

CONTAINER_PORTS: Final = "OUTLAST_CONTAINER_PORTS"
"""The environment variable with a range of ports that Outlast's container publishes. Free ports come from it first."""

_BACKLOG: Final = 512
_LISTENS: Final = "0A"
"""The state of a listening socket in /proc/net/tcp. Source: proc_net_tcp of the kernel's documentation."""


def bind_port(name: str, port: int | None, *, else_free: bool = False) -> socket.socket:
    """Return a socket that listens on a port of 127.0.0.1.

    Args:
        name: The name under which the port is published, for error messages.
        port: The port to bind. None or 0 selects any free port.
        else_free: Whether to fall back to any free port if ``port`` cannot be bound.

    Raises:
        UnavailableError: The port cannot be bound, usually because it is in use.
    """
    try:
        return listen_on(port or 0)
    except OSError as error:
        if else_free and port:
            return bind_port(name, None)
        holder = port_holder(port or 0) if error.errno == errno.EADDRINUSE else ""
        why = f"it is in use by {holder}" if holder else os.strerror(error.errno or 0)
        raise UnavailableError(
            f"cannot use port {port} for {name}: {why}",
            hint=f"free the port, or choose another with --set ports.{name}=PORT (0 picks any free port)",
        ) from error


def listen_on(port: int) -> socket.socket:
    """Return a socket that the user can reach at 127.0.0.1. Port 0 selects a free one. Raises OSError.

    Docker forwards a published port to the container's own address, so with ``CONTAINER_PORTS`` the socket listens on
    all of them.
    """
    published = _container_ports()
    if not port:
        for candidate in published:
            with contextlib.suppress(OSError):
                return socket.create_server(("", candidate), backlog=_BACKLOG)
    return socket.create_server(("" if published and port else "127.0.0.1", port), backlog=_BACKLOG)


def _container_ports() -> range:
    if not (text := os.environ.get(CONTAINER_PORTS)):
        return range(0)
    bounds = re.fullmatch(r"([0-9]{1,5})-([0-9]{1,5})", text)
    if not bounds or not 0 < int(bounds[1]) <= int(bounds[2]) < 2**16:
        raise ConfigError(
            f"expected a range of ports, such as 25500-25519, not {text!r}", key=CONTAINER_PORTS
        )
    if not is_in_container():
        reason = "outside a container, this would open the lab's ports to the network"
        raise ConfigError(reason, key=CONTAINER_PORTS, hint="unset the variable")
    return range(int(bounds[1]), int(bounds[2]) + 1)


def port_holder(port: int) -> str:
    """Describe what listens on a TCP port: either a running lab, or a program and its pid.

    Returns "" if the listener cannot be identified, for example because it belongs to another user. This
    scans all processes, which takes a few milliseconds.
    """
    sockets = {f"socket:[{inode}]" for inode in _listening(port)}
    if not sockets:
        return ""
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if not any(str(file.readlink()) in sockets for file in (process / "fd").iterdir()):
                continue
            directory = (process / "cwd").readlink()
            name = (process / "comm").read_text().strip()
        except OSError:
            continue
        is_lab = name == GATE and directory.parent.name == "labs"
        return f"lab {directory.name}" if is_lab else f"{name} (pid {process.name})"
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
