"""Limits a process to the Unix sockets of its network namespace, on a kernel whose Landlock cannot.

The guard checks each address at the moment of the call, so it does not matter when a server started. It is a process
of its own, because a server that a set-up leaves running outlives the set-up's worker.
"""

from __future__ import annotations

import errno
import os
import re
import signal
import socket
import struct
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts import seccomp
from outlast._internal.lab.net import sockets

_LISTENER: Final = 0
_UNIX_FAMILY: Final = struct.pack("=H", socket.AF_UNIX)
_OWN_PROCESS: Final = re.compile(r"^/proc/(self|thread-self)(?=/)|^/dev(?=/fd/)")


def start() -> None:
    """Guard this thread and its descendants. Raises OSError if the guard cannot work here."""
    sockets.served_files()  # the kernel may lack unix_diag
    with ThreadPoolExecutor(1) as unfiltered:
        # Start the thread before the filter exists, so that the guard does not inherit it.
        unfiltered.submit(os.getpid).result()
        listener = seccomp.hold_socket_calls()
        try:
            unfiltered.submit(_spawn, listener).result()
        finally:
            os.close(listener)
    _connect_to_own_socket()


def _spawn(listener: int) -> None:
    os.posix_spawn(
        sys.executable,
        [sys.executable, "-P", "-m", __name__],
        os.environ,
        file_actions=[(os.POSIX_SPAWN_DUP2, listener, _LISTENER)],
        setpgroup=0,
        setsigmask=[signal.SIGTERM, signal.SIGINT],  # a program can still connect while it shuts down
    )


def _connect_to_own_socket() -> None:
    with (
        tempfile.TemporaryDirectory(dir="/tmp") as directory,
        socket.create_server(f"{directory}/socket", family=socket.AF_UNIX) as server,
        socket.socket(socket.AF_UNIX) as client,
    ):
        client.connect(server.getsockname())


def _check_address(address: bytes, process: Path) -> None:
    """Raise OSError if the address names a file that no server of this network namespace listens on."""
    if not address.startswith(_UNIX_FAMILY):
        return
    name = os.fsdecode(address.removeprefix(_UNIX_FAMILY).partition(b"\0")[0])
    if not name:  # an abstract name exists only in its network namespace
        return
    if _identify(name, process) not in sockets.served_files():
        # Servers recognise their own stale socket file by this error.
        raise OSError(errno.ECONNREFUSED, name)


def _identify(name: str, process: Path) -> sockets.SocketFile:
    """Return the file that a name means to a process. Raises OSError."""
    name = _OWN_PROCESS.sub(str(process), name)
    origin = "root" if name.startswith("/") else "cwd"
    descriptor = os.open(f"{process}/{origin}/{name}", os.O_PATH)
    try:
        inode = os.fstat(descriptor).st_ino
        details = Path(f"/proc/self/fdinfo/{descriptor}").read_bytes().split()
    finally:
        os.close(descriptor)
    # On Btrfs and OverlayFS, stat() reports another device than the list of sockets does.
    wanted_mount = details[details.index(b"mnt_id:") + 1]
    for line in (process / "mountinfo").read_bytes().splitlines():
        mount, _parent, device = line.split()[:3]
        if mount == wanted_mount:
            return sockets.SocketFile(device.decode(), inode & 0xFFFFFFFF)
    raise OSError(errno.EACCES, name)


def _serve() -> None:
    for call in seccomp.held_calls(_LISTENER):
        error_code = 0
        try:
            for address in call.addresses():
                _check_address(address, Path(f"/proc/{call.thread}"))
        except OSError as error:
            error_code = error.errno or errno.EACCES
        seccomp.answer(_LISTENER, call, error_code)


if __name__ == "__main__":
    _serve()
