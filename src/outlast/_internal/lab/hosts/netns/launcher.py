"""Runs ``launch.py`` for a new lab, in a new interpreter or in a fork of ``launch_server.py``."""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
import sys
from collections.abc import Sequence
from contextvars import ContextVar
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError

LAUNCH_SERVER: Final[ContextVar[socket.socket | None]] = ContextVar("launch_server", default=None)
"""The socket of the server that launches this process's labs, if it has one."""


def start_launch_server(modules: Sequence[str]) -> socket.socket:
    """Start a server whose labs have ``modules`` imported. It exits once every copy of the socket is closed."""
    requests, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        subprocess.Popen(
            [sys.executable, "-P", "-m", "outlast._internal.lab.hosts.netns.launch_server", *modules],
            stdin=theirs.fileno(),
            stdout=subprocess.DEVNULL,
            env=_environment(),
        )
    return requests


async def run_launcher(folder: Path, lifeline: int) -> str:
    """Launch the lab in ``folder``, and return ``ready`` or the reason for the failure. Raises HostError.

    Args:
        lifeline: The read end of a pipe. The lab stops when the write end is closed.
    """
    server = LAUNCH_SERVER.get()
    if server is None:
        output, errors = await _run_in_interpreter(folder, lifeline)
    else:
        output, errors = await _run_in_fork(server, folder, lifeline)
    return output.decode().strip() or errors.decode().strip()


def _environment() -> dict[str, str]:
    # The init process may import numpy and then fork. Forking is unsafe in a process with threads, so keep numpy's
    # BLAS library from starting any.
    return {**os.environ, "OPENBLAS_NUM_THREADS": "1"}


async def _run_in_interpreter(folder: Path, lifeline: int) -> tuple[bytes, bytes]:
    launcher = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "outlast._internal.lab.hosts.netns.launch", str(folder)),
        env=_environment(),
        stdin=lifeline,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        start_new_session=True,
    )
    try:
        return await launcher.communicate()
    finally:
        if launcher.returncode is None:
            launcher.kill()


async def _run_in_fork(server: socket.socket, folder: Path, lifeline: int) -> tuple[bytes, bytes]:
    output, stdout = socket.socketpair()
    errors, stderr = socket.socketpair()
    with output, errors:
        try:
            with stdout, stderr:
                socket.send_fds(server, [os.fsencode(folder)], [lifeline, stdout.fileno(), stderr.fileno()])
        except ConnectionError as error:
            raise HostError("the process that starts Outlast's labs has exited") from error
        return await _read_to_end(output), await _read_to_end(errors)


async def _read_to_end(stream: socket.socket) -> bytes:
    stream.setblocking(False)
    content = b""
    while part := await asyncio.get_running_loop().sock_recv(stream, 1 << 16):
        content += part
    return content
