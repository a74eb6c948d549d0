"""The client side of the request protocol between Outlast and a lab's processes."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.agent import messages

REQUEST_TIMEOUT_S: Final = 15.0


class RequestClient:
    """A connection to one of a lab's processes. It supports one request at a time."""

    def __init__(self, path: Path) -> None:
        self._path = path
        try:
            self._socket = messages.connect(path, scaled(REQUEST_TIMEOUT_S))
        except OSError as error:
            raise _ended(path, error) from error
        self._socket.setblocking(False)

    @property
    def peer_pid(self) -> int:
        """The pid of the process at the other end, in this process's PID namespace rather than the lab's."""
        raw = self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
        return int.from_bytes(raw[:4], "little")

    def close(self) -> None:
        self._socket.close()

    async def request(
        self, message: messages.Message, fds: Sequence[int] = (), *, timeout_s: float = REQUEST_TIMEOUT_S
    ) -> tuple[messages.Message, list[int]]:
        """Send a request, and return the reply and its file descriptors.

        Raises HostError if the peer reports an error, disconnects, or does not reply in time. A reported
        error keeps its original kind and errno.
        """
        timeout_s = scaled(timeout_s)
        try:
            messages.send(self._socket, message, fds)
        except OSError as error:
            raise _ended(self._path, error) from error
        try:
            return await self.next(timeout_s)
        except TimeoutError as error:
            raise HostError(
                f"{self._path.parent.name}: no reply to the {message.get('op')} request within {timeout_s:g} s"
            ) from error

    async def next(self, timeout_s: float | None) -> tuple[messages.Message, list[int]]:
        """Wait for the peer's next message.

        Raises TimeoutError at the timeout, and HostError if the peer reports an error or disconnects.
        """
        loop = asyncio.get_running_loop()
        readable = asyncio.Event()
        loop.add_reader(self._socket, readable.set)
        try:
            async with asyncio.timeout(timeout_s):
                await readable.wait()
        finally:
            loop.remove_reader(self._socket)
        try:
            message, fds = messages.receive(self._socket)
        except OSError as error:
            raise _ended(self._path, error) from error
        if message is None:
            raise _ended(self._path)
        if (failure := messages.Failure.read(message)) is not None:
            for fd in fds:
                os.close(fd)
            raise failure.to_error(self._path.parent.name)
        return message, fds


def _ended(path: Path, error: OSError | None = None) -> HostError:
    """Return the error to raise when the process that listened at ``path`` has exited."""
    why = f": {error.strerror or error}" if error is not None else ""
    return HostError(
        f"{path.parent.name}: the {path.stem} process has exited{why}",
        hint="the process or its lab was killed from outside Outlast; run outlast down --all to clean up",
    )


async def ask(path: Path, message: messages.Message, fds: Sequence[int] = ()) -> messages.Message:
    """Send one request over a new connection and return the reply."""
    channel = RequestClient(path)
    try:
        reply, received = await channel.request(message, fds)
        for fd in received:
            os.close(fd)
        return reply
    finally:
        channel.close()
