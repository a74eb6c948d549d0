"""Starts and signals the programs of a host or lab, and reads and writes the files in its directory.

Programs are controlled through the agent, Outlast's init process on that host or lab.
"""

from __future__ import annotations

import asyncio
import os
import signal as signals
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.private_files import write_private
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts import certificates
from outlast._internal.lab.hosts.agent import messages, syscalls
from outlast._internal.lab.hosts.agent.clocks import HostClock
from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET
from outlast._internal.lab.hosts.agent.request_client import RequestClient, ask
from outlast._internal.lab.hosts.base import Completed, ProcessInfo, Program

CALLED: Final = "outlast._internal.lab.hosts.agent.call_function"
OUTPUT_BYTES_MAX: Final = 64 * 1024 * 1024
PASSFILE: Final = "pgpass"
"""The name of the libpq password file in a host's directory."""


class HostProcess:
    """A program that is running on a host. The host's agent (init process) sends a message when the program exits."""

    def __init__(self, pid: int, channel: RequestClient) -> None:
        self.pid = pid
        self._channel = channel
        self._code: int | None = None

    async def wait(self, timeout_s: float | None) -> int:
        """Wait for the program and return its exit status.

        Raises TimeoutError at the timeout, and HostError if the host is powered off first.
        """
        if self._code is None:
            message, _fds = await self._channel.next(timeout_s)
            self._code = int(str(message["exit"]))
            self._channel.close()
        return self._code

    def forget(self) -> None:
        """Stop waiting for the program. The agent then kills the program, unless ``spawn`` started it."""
        self._channel.close()


class Programs:
    """A client that starts and controls programs through the agent (init process) of one host or lab.

    Args:
        folder: The directory of the host or lab, which contains the agent's socket.
        name: The name of the host or lab, for error messages.
    """

    def __init__(self, folder: Path, name: str) -> None:
        self.folder = folder
        self.name = name

    async def spawn(self, program: Program) -> HostProcess:
        """Start a program that outlives this process. Its output is appended to its log in the host's directory."""
        log = self._inside(program.log)
        out = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
        null = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        try:
            return await self._start(program, (null, out, out), keep=True)
        finally:
            os.close(out)
            os.close(null)

    async def run(self, program: Program, *, timeout_s: float, stdin: bytes = b"") -> Completed:
        """Run a program, wait for it to exit, and return its exit status and output."""
        with (
            os.fdopen(syscalls.memfd_create("stdin"), "w+b") as given,
            os.fdopen(syscalls.memfd_create("stdout"), "w+b") as out,
            os.fdopen(syscalls.memfd_create("stderr"), "w+b") as err,
        ):
            given.write(stdin)
            given.seek(0)
            process = await self._start(program, (given.fileno(), out.fileno(), err.fileno()), keep=False)
            try:
                code = await process.wait(scaled(timeout_s))
            except TimeoutError as error:
                raise TimeoutError(
                    f"{program.name} on {self.name} timed out after {scaled(timeout_s):g} s"
                ) from error
            finally:
                process.forget()
            out.seek(0)
            err.seek(0)
            return Completed(
                code,
                out.read(OUTPUT_BYTES_MAX).decode(errors="replace"),
                err.read(OUTPUT_BYTES_MAX).decode(errors="replace"),
            )

    async def attach(self, program: Program, fds: Sequence[int]) -> HostProcess:
        """Start a program with ``fds`` as its stdin, stdout and stderr. It is killed when the caller exits."""
        return await self._start(program, fds, keep=False)

    async def _start(self, program: Program, fds: Sequence[int], *, keep: bool) -> HostProcess:
        channel = RequestClient(self.folder / INIT_SOCKET)
        clock = HostClock(self.folder)
        follows = clock.exists and program.host_time
        # A Python module normally runs in a fork of the init process. A fork would not load the library that fakes
        # the time, so a module that must see the host's own clock gets a new interpreter.
        anew = follows and program.module
        argv = [*(sys.executable, "-m", CALLED, program.name), *program.argv] if anew else program.argv
        time = clock.environment() if follows else {}
        message: messages.Message = {
            "op": "spawn",
            "name": program.name,
            "argv": list(argv),
            "env": {**minimal_env(self.folder), **time, **(program.env or {})},
            "cwd": str(self.folder),
            "uid": program.uid,
            "module": program.module and not anew,
            "keep": keep,
            "coarse_timers": program.coarse_timers,
        }
        try:
            reply, _fds = await channel.request(message, fds)
        except HostError as error:
            channel.close()
            raise HostError(
                f"{program.name} did not start on {self.name}: {error.message}",
                kind=error.kind,
                errno=error.errno,
            ) from error
        return HostProcess(int(str(reply["pid"])), channel)

    async def signal(
        self,
        number: signals.Signals,
        *,
        name: str | None = None,
        pids: Sequence[int] = (),
        tree: bool = False,
    ) -> list[int]:
        """Signal processes by program name or pid, and return the pids that received the signal."""
        message: messages.Message = {"op": "signal", "signal": int(number), "pids": list(pids), "tree": tree}
        if name is not None:
            message["name"] = name
        reply = await ask(self.folder / INIT_SOCKET, message)
        reached = reply["pids"]
        return [int(pid) for pid in reached] if isinstance(reached, list) else []

    async def processes(self) -> list[ProcessInfo]:
        """Return all processes on the host."""
        reply = await ask(self.folder / INIT_SOCKET, {"op": "processes"})
        documents = reply["processes"]
        if not isinstance(documents, list):
            raise HostError(f"{self.name}: the host's init process did not return a process list")
        return [
            ProcessInfo(
                process["pid"], process["parent"], process["name"], process["state"], process.get("title", "")
            )
            for process in documents
        ]

    async def put(self, path: str, data: bytes, mode: int = 0o600) -> Path:
        """Atomically write a file under the host's directory, and return its path."""
        place = self._inside(path)
        place.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        new = place.with_name(place.name + ".new")
        write_private(new, data, mode=mode)
        new.rename(place)
        return place

    async def get(self, path: str) -> bytes:
        """Read a file under the host's directory. Raises HostError if it cannot be read."""
        try:
            return await asyncio.to_thread(self._inside(path).read_bytes)
        except OSError as error:
            raise HostError(f"{self.name}: cannot read {path}: {error.strerror}") from error

    def _inside(self, path: str) -> Path:
        place = Path(os.path.normpath(self.folder / path))
        if not place.is_relative_to(self.folder):
            raise HostError(f"{self.name}: {path} is outside the host's directory")
        return place


def psql_env(home: Path) -> dict[str, str]:
    """Return the environment variables that let psql on a host find the local server and the password file."""
    return {"PGHOST": "127.0.0.1", "PGPASSFILE": str(home / PASSFILE)}


def minimal_env(home: Path) -> dict[str, str]:
    """Return the base environment for a host's programs. It inherits none of the user's variables."""
    return {
        "PATH": f"{Path(sys.executable).parent}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "TZ": "UTC",
        "PYTHONDONTWRITEBYTECODE": "1",
        **certificates.libpq_environment(home),
    }
