"""Keeps a user's program in a lab from reaching this machine's servers through their Unix sockets.

A network namespace does not separate socket files, and a read-only mount does not stop a connection. Landlock does.
On a kernel without it, ``socket_guard`` does. If neither works, the program does not start.

Sources: unix(7), proc_pid_net(5).
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts import landlock, outside_network, socket_guard

_MARKER_FILE: Final = "block-outside-sockets"
_THIS_PROCESS: Final = Path("/proc/self")
_BOUND_SOCKET: Final = re.compile(r"^\w+:(?: +\w+){6} ([^@\n].*)", re.MULTILINE)
"""A line of /proc/net/unix with a path. A name that starts with @ exists only in its network namespace."""


def require_blocking(host_folder: Path) -> None:
    """Mark a host as a lab's, so that ``block`` acts in its workers."""
    (host_folder / _MARKER_FILE).touch()


def block(host_folder: Path) -> None:
    """Block the outside sockets for this thread and its descendants, or exit with the reason why that failed.

    In a container, also block the network outside the lab. Call this after the worker's last mount. It does nothing
    on an unmarked host, as in an attached cluster.
    """
    if not (host_folder / _MARKER_FILE).exists():
        return
    outside_network.block(host_folder)
    if landlock.can_restrict_sockets():
        landlock.restrict_sockets(allowed=_host_sockets())
        return
    try:
        socket_guard.start()
    except OSError as error:
        raise SystemExit(
            f"Outlast cannot block the Unix sockets outside the lab, so it did not start your program: {error}\n"
            "Use Linux 7.1 with Landlock, or see 'What your program can reach' in the application guide."
        ) from error


def _is_socket(path: Path) -> bool:
    try:
        return path.is_socket()
    except OSError:  # the program cannot reach that path either
        return False


def _host_sockets() -> set[Path]:
    """Return the sockets of this lab host, such as that of a server which the program's set-up left running."""
    names = _bound_names(_THIS_PROCESS)
    return {name.resolve() for name in names if name.is_absolute() and _is_socket(name)}


def _bound_names(process: Path) -> set[Path]:
    """Return the paths of the sockets in a process's network namespace, as their servers spelled them."""
    table = os.fsdecode((process / "net/unix").read_bytes())
    return set(map(Path, _BOUND_SOCKET.findall(table)))
