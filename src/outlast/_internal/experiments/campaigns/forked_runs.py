"""Runs commands in forks of a server process that has already imported Outlast (see ``cli/fork_server.py``)."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import secrets
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import IO

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.experiments.campaigns.executor import END_TIMEOUT_S, run_end
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.clusters.removal import sweep
from outlast._internal.lab.hosts.agent.syscalls import die_with_parent


class ForkServer:
    """A server process that forks a child for each run. Call ``close`` after the last run.

    The server starts importing the given systems' plugins as soon as it is created.
    """

    def __init__(self, systems: Sequence[str]) -> None:
        self._requests, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", "outlast._internal.frontends.cli.fork_server", *systems],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                start_new_session=True,  # Ctrl-C must reach only this process, which then stops the runs
                preexec_fn=partial(die_with_parent, signal.SIGKILL),
            )

    def close(self) -> None:
        self._requests.close()
        self._process.kill()
        self._process.wait()

    def fork(self, folder: Path) -> ForkedProcess:
        """Fork a process that stores its runs in ``folder``. The caller must then call the process's ``run``."""
        return ForkedProcess(self._requests, folder)


class ForkedProcess:
    """A process that is forked from the fork server and runs commands.

    The child normally exits after one command. If it keeps that command's lab for reuse, it instead waits for
    another command or for ``stop``.
    """

    def __init__(self, server: socket.socket, folder: Path) -> None:
        self.folder = folder
        self.has_lab = False
        self.has_other_primary = False
        self._opened = contextlib.ExitStack()
        self._out = self._opened.enter_context(tempfile.TemporaryFile())  # noqa: SIM115
        self._errors = self._opened.enter_context(tempfile.TemporaryFile())  # noqa: SIM115
        self._commands, commands = socket.socketpair(type=socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
        self._status, status = socket.socketpair(type=socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
        self._opened.enter_context(self._commands)
        self._opened.enter_context(self._status)
        # If the server has died, `run` reports that later, when no exit status arrives.
        with commands, status, contextlib.suppress(ConnectionError):
            streams = [stream.fileno() for stream in (commands, self._out, self._errors, status)]
            socket.send_fds(server, [os.fsencode(folder)], streams)
        self._pid = asyncio.create_task(self._number())
        self._exit = asyncio.create_task(self._exit_status())

    async def run(self, words: Sequence[str], shared: IO[bytes] | None = None) -> RunEnd:
        """Run a command as ``Executor.run`` does. Raises UnavailableError if the server has died.

        Args:
            shared: A file in which labs share the result of a slow startup step, such as initdb (see
                ``StartCopy``). If this is None, the drill gets a new lab and removes it afterwards.
        """
        loop, is_reused = asyncio.get_running_loop(), self.has_lab
        self.has_lab = False
        copy = None if shared is None else f"/proc/{os.getpid()}/fd/{shared.fileno()}"
        try:
            # If the child has died, its exit status gives the reason.
            with contextlib.suppress(ConnectionError):
                await loop.sock_sendall(self._commands, json.dumps([words, copy]).encode())
                answer = await loop.sock_recv(self._commands, 16)
                self.has_lab, self.has_other_primary = bool(answer), answer == b"failed over"
            code = 0 if self.has_lab else await asyncio.shield(self._exit)
            if code is None:
                raise UnavailableError("the process that starts Outlast's runs has exited")
            end = run_end(code, _taken(self._out), _taken(self._errors), self.folder)
        finally:
            if not self.has_lab:
                await self.stop()
        return replace(_moved(end) if self.has_lab else end, on_reused_lab=is_reused)

    async def stop(self) -> None:
        """End the process, which removes its lab."""
        self.has_lab = False
        with self._opened:
            await asyncio.wait([self._pid], timeout=scaled(END_TIMEOUT_S))
            for number in (signal.SIGTERM, signal.SIGKILL):
                if self._pid.done() and (pid := self._pid.result()) and not self._exit.done():
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, number)
                    await asyncio.wait([self._exit], timeout=scaled(END_TIMEOUT_S))
            if not self._exit.cancel() and (self._exit.result() or 0) < 0:
                await sweep()  # a killed run cannot remove its lab's directory

    async def _exit_status(self) -> int | None:
        await self._pid
        return await self._number()

    async def _number(self) -> int | None:
        """Return the fork server's next message (the child's PID, then its exit status), or None if the server died."""
        message = await asyncio.get_running_loop().sock_recv(self._status, 16)
        return int(message) if message else None


def _taken(file: IO[bytes]) -> bytes:
    """Return a command's output, and empty the file for the next command.

    The child process shares the file offset, so rewinding the file here also rewinds it for the child.
    """
    descriptor = file.fileno()
    content = os.pread(descriptor, os.fstat(descriptor).st_size, 0)
    os.ftruncate(descriptor, 0)
    os.lseek(descriptor, 0, os.SEEK_SET)
    return content


def _moved(end: RunEnd) -> RunEnd:
    """Move a finished run's results to a new directory, and return ``end`` with the new path.

    A child that reuses its lab stores every run in the same directory, which must hold only one run at a time.
    """
    store = Path(end.document["store"])
    place = store.parent.with_name(secrets.token_hex(4))
    place.mkdir(mode=0o700)
    return replace(end, document={**end.document, "store": str(store.rename(place / store.name))})
