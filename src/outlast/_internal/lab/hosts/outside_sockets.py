"""Keeps a user's program in a lab from reaching this machine's servers through their Unix sockets.

A network namespace does not separate socket files, and a read-only mount does not stop a connection. Landlock does.
On a kernel without it, Outlast lists the sockets from outside the lab, and the program's worker mounts /dev/null
over each. That misses a socket that is created later.

Sources: unix(7), proc_pid_net(5).
"""

from __future__ import annotations

import contextlib
import json
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts import landlock
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.hosts.mounts import FileLocation, MountTable

_LIST_FILE: Final = "outside-sockets.json"
_THIS_PROCESS: Final = Path("/proc/self")
_BOUND_SOCKET: Final = re.compile(r"^\w+:(?: +\w+){6} ([^@\n].*)", re.MULTILINE)
"""A line of /proc/net/unix with a path. A name that starts with @ exists only in its network namespace."""


def list_for(host_folder: Path, runtime: str) -> None:
    """Write the list that ``block`` needs. Call this outside the lab, just before a worker starts on the host."""
    sockets: set[FileLocation] = set()
    if runtime != "docker" and not landlock.can_restrict_sockets():  # a container cannot mount
        sockets = _machine_sockets()
    (host_folder / _LIST_FILE).write_text(json.dumps(sorted(sockets)))


def block(host_folder: Path) -> None:
    """Block the outside sockets for this thread and its descendants. Raises OSError.

    Call this after the worker's last mount. It does nothing on a host without a list, as in an attached cluster.
    """
    listed = host_folder / _LIST_FILE
    if not listed.exists():
        return
    own = _host_sockets()
    if landlock.can_restrict_sockets():
        landlock.restrict_sockets(allowed=own)
    elif sockets := json.loads(listed.read_text()):
        syscalls.unshare(syscalls.CLONE_NEWNS)
        table = MountTable(_THIS_PROCESS)
        for fields in sockets:
            for path in table.paths_to(FileLocation(*fields)):
                if path not in own and _is_socket(path):
                    _cover(path)


def _cover(path: Path) -> None:
    with contextlib.suppress(FileNotFoundError):  # its server has just stopped
        syscalls.mount(os.devnull, str(path), None, syscalls.MS_BIND)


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


def _machine_sockets() -> set[FileLocation]:
    """Return where the visible processes may have sockets. A container's can be in a directory that it shares."""
    found = set(_sockets_seen_by(_THIS_PROCESS))
    views = set()
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # the process has exited
            network = (process / "net/unix").stat().st_ino
            view = (network, (process / "mountinfo").read_bytes(), _directory_of(process))
            if view not in views:
                found.update(_sockets_seen_by(process))
                views.add(view)
    return found


def _sockets_seen_by(process: Path) -> Iterator[FileLocation]:
    table = MountTable(process)
    directory = _directory_of(process)
    for name in _bound_names(process):
        path = directory / name
        # A container's symbolic links may differ from this machine's, so try the path both ways.
        yield from table.locations_of(path)
        with contextlib.suppress(OSError):
            yield from table.locations_of(Path(os.path.realpath(path)))


def _directory_of(process: Path) -> Path:
    try:
        return (process / "cwd").readlink()
    except PermissionError:
        return Path("/")
