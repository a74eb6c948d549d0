"""The protocol between Outlast and a lab's processes: JSON messages and file descriptors over a Unix socket.

SOCK_SEQPACKET preserves message boundaries, so each message takes one send and one receive. File descriptors are
passed with SCM_RIGHTS. For example, a spawned program gets its stdin, stdout and stderr from the caller. The
port forwarder gets the listening socket of a published port. The caller gets back a connection that was opened for
it inside the lab.
"""

from __future__ import annotations

import array
import errno
import json
import os
import socket
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError

INIT_SOCKET: Final = "init.sock"
"""The socket on which the agent listens, in the directory of its host or lab."""

GATE_SOCKET: Final = "gate.sock"
WIRES_SOCKET: Final = "wires.sock"

Message = dict[str, object]
"""A request or a reply, which is sent as one JSON object."""


@dataclass(frozen=True, slots=True)
class Failure:
    """An error in one of a lab's processes, in a form that can be sent as a reply.

    Attributes:
        kind: The name of the exception class.
        errno: The error number, if there is one.
        text: The error message.
    """

    kind: str
    errno: int | None
    text: str

    @classmethod
    def of(cls, error: BaseException) -> Failure:
        """Describe a caught exception. A TimeoutError without an errno is given ETIMEDOUT."""
        kind = type(error).__name__
        if not isinstance(error, OSError):
            return cls(kind, None, f"{kind}: {error}")
        number = errno.ETIMEDOUT if error.errno is None and isinstance(error, TimeoutError) else error.errno
        text = error.strerror or str(error) or os.strerror(number or 0)
        return cls(kind, number, f"{error.filename}: {text}" if error.filename is not None else text)

    @classmethod
    def read(cls, message: Message) -> Failure | None:
        """Return the failure that a message reports, or None if it is not an error message."""
        told = message.get("error")
        return cls(**told) if isinstance(told, dict) else None

    def to_message(self) -> Message:
        return {"error": asdict(self)}

    def to_error(self, where: str) -> HostError:
        """Return the failure as a HostError whose message starts with ``where``."""
        return HostError(f"{where}: {self.text}", kind=self.kind, errno=self.errno)


MESSAGE_BYTES_MAX: Final = 128 * 1024
FDS_MAX: Final = 8


def send(sock: socket.socket, message: Message, fds: Sequence[int] = ()) -> None:
    """Send one message with up to FDS_MAX descriptors. Raises HostError when it is too large."""
    raw = json.dumps(message).encode()
    if len(raw) > MESSAGE_BYTES_MAX:
        raise HostError(
            f"a message to the lab is too large: {len(raw):,} bytes (limit {MESSAGE_BYTES_MAX:,})"
        )
    socket.send_fds(sock, [raw], list(fds))


def receive(sock: socket.socket) -> tuple[Message | None, list[int]]:
    """Receive one message and its file descriptors. Return (None, []) if the peer has closed the connection.

    The descriptors are close-on-exec, and the caller must close them.
    """
    room = socket.CMSG_LEN(FDS_MAX * array.array("i").itemsize)
    raw, ancillary, _flags, _address = sock.recvmsg(MESSAGE_BYTES_MAX, room, socket.MSG_CMSG_CLOEXEC)
    fds = array.array("i")
    for level, kind, data in ancillary:
        if level == socket.SOL_SOCKET and kind == socket.SCM_RIGHTS:
            fds.frombytes(data[: len(data) - len(data) % fds.itemsize])
    if not raw:
        for fd in fds:
            os.close(fd)
        return None, []
    message = json.loads(raw)
    if not isinstance(message, dict):
        raise HostError("the lab sent a message that is not a JSON object")
    return message, list(fds)


def exchange(path: Path, message: Message, timeout_s: float) -> tuple[Message, list[int]]:
    """Send one request to the socket at ``path`` and wait for the reply.

    Raises OSError if the connection fails or the reply reports an error.
    """
    with connect(path, timeout_s) as connection:
        send(connection, message)
        reply, fds = receive(connection)
    if reply is None:
        raise ConnectionResetError(errno.ECONNRESET, "the connection closed before a reply arrived")
    if (failure := Failure.read(reply)) is not None:
        raise OSError(failure.errno or errno.EIO, failure.text)
    return reply, fds


def _short_path(path: Path) -> tuple[str, int]:
    """Return an alias of a socket path that fits in sun_path (108 bytes), and a descriptor to close after use."""
    folder = os.open(path.parent, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    return f"/proc/self/fd/{folder}/{path.name}", folder


def listen(path: Path) -> socket.socket:
    """Listen on a unix socket at path (mode 0600), however long the path is."""
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    path.unlink(missing_ok=True)
    name, folder = _short_path(path)
    try:
        sock.bind(name)
        path.chmod(0o600)
    finally:
        os.close(folder)
    sock.listen(64)
    return sock


def connect(path: Path, timeout_s: float) -> socket.socket:
    """Connect to the Unix socket at ``path``. Raises OSError if nothing is listening."""
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    sock.settimeout(timeout_s)
    try:
        name, folder = _short_path(path)
        try:
            sock.connect(name)
        finally:
            os.close(folder)
    except OSError:
        sock.close()
        raise
    return sock
