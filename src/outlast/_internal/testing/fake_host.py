"""A lab without isolation, for unit tests. Hosts are directories, and programs are plain child processes.

It has no namespaces and no network of its own, and no ``outlast`` command uses it. It implements the parts of the host
and lab protocols that need no kernel support. The same contract tests run on this lab and on real labs.
"""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import signal as signals
import socket
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.base import Ability, Completed, ProcessInfo, Program, PublishedPort
from outlast._internal.testing.fake_net import FakeNet


class FakeProcess:
    """A plain child process."""

    def __init__(self, name: str, process: asyncio.subprocess.Process) -> None:
        self.name = name
        self.process = process
        self.pid = process.pid

    async def wait(self, timeout_s: float) -> int:
        """Wait for the process to exit, and return its exit status. Raises TimeoutError."""
        async with asyncio.timeout(timeout_s):
            return await self.process.wait()


class FakeHost:
    """A host that consists of a directory and the processes started in it."""

    image: str | None = None

    def __init__(self, folder: Path, name: str, address: str) -> None:
        self.name = name
        self.address = address
        self.folder = folder
        self.is_on = False
        self._started: list[FakeProcess] = []

    async def power_on(self) -> None:
        self.is_on = True

    async def power_off(self) -> None:
        """Kill every process that was started on this host."""
        for started in self._started:
            if started.process.returncode is None:
                os.killpg(started.pid, signals.SIGKILL)
                await started.process.wait()
        self._started.clear()
        self.is_on = False

    disk = None
    memory = None
    clock = None

    async def plug(self, plugged: bool) -> None:
        """Do nothing: a fake host has no network link."""

    async def spawn(self, program: Program) -> FakeProcess:
        """Start a program that writes to its log."""
        with self._inside(program.log).open("ab") as log:
            return await self._start(program, asyncio.subprocess.DEVNULL, log.fileno(), log.fileno())

    async def run(self, program: Program, *, timeout_s: float, stdin: bytes = b"") -> Completed:
        """Run a program to completion."""
        pipe = asyncio.subprocess.PIPE
        started = await self._start(program, pipe, pipe, pipe)
        try:
            async with asyncio.timeout(timeout_s):
                out, err = await started.process.communicate(stdin)
        except TimeoutError:
            os.killpg(started.pid, signals.SIGKILL)
            await started.process.wait()
            raise
        return Completed(await started.process.wait(), out.decode(), err.decode())

    async def _start(self, program: Program, stdin: int, stdout: int, stderr: int) -> FakeProcess:
        if not self.is_on:
            raise HostError(f"{self.name} is powered off")
        argv = list(program.argv)
        if program.module:
            module, _, function = argv[0].partition(":")
            argv[:1] = [sys.executable, "-c", f"import sys, {module}; sys.exit({module}.{function}())"]
        env = {**os.environ, **(program.env or {})}
        try:
            process = await asyncio.create_subprocess_exec(
                *argv,
                stdin=stdin,
                stdout=stdout,
                stderr=stderr,
                cwd=self.folder,
                env=env,
                start_new_session=True,
            )
        except OSError as error:
            raise HostError(
                f"{program.name} did not start on {self.name}: {error.strerror}", errno=error.errno
            ) from error
        started = FakeProcess(program.name, process)
        self._started.append(started)
        return started

    async def signal(
        self,
        number: signals.Signals,
        *,
        name: str | None = None,
        pids: Sequence[int] = (),
        tree: bool = False,
    ) -> list[int]:
        """Signal processes by name or PID. With ``tree``, signal their process groups."""
        reached = []
        for started in self._started:
            if started.process.returncode is None and (started.name == name or started.pid in pids):
                (os.killpg if tree else os.kill)(started.pid, number)
                reached.append(started.pid)
        return reached

    async def processes(self) -> list[ProcessInfo]:
        if not self.is_on:
            raise HostError(f"{self.name} is powered off")
        return [ProcessInfo(o.pid, 1, o.name, "S") for o in self._started if o.process.returncode is None]

    async def put(self, path: str, data: bytes, mode: int = 0o600) -> Path:
        place = self._inside(path)
        place.parent.mkdir(parents=True, exist_ok=True)
        place.write_bytes(data)
        place.chmod(mode)
        return place

    async def get(self, path: str) -> bytes:
        try:
            return self._inside(path).read_bytes()
        except OSError as error:
            raise HostError(f"{self.name}: cannot read {path}: {error.strerror}") from error

    def _inside(self, path: str) -> Path:
        place = Path(os.path.normpath(self.folder / path))
        if not place.is_relative_to(self.folder):
            raise HostError(f"{self.name}: {path} is outside the host's directory")
        return place


class FakeLab:
    """A lab of fake hosts in one directory."""

    runtime = "fake"

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.name = folder.name
        self.published: dict[str, PublishedPort] = {}
        self._hosts: dict[str, FakeHost] = {}
        self.net = FakeNet(self._hosts)

    @property
    def hosts(self) -> Mapping[str, FakeHost]:
        return self._hosts

    def lacks(self, ability: Ability) -> str | None:
        """Return why the ability is unavailable. A fake lab supports none."""
        return f"a fake lab does not support {ability}"

    async def add_host(self, name: str, address: str, *, power: bool = True) -> FakeHost:
        """Create a host, and power it on if ``power`` is set."""
        if name in self._hosts:
            raise HostError(f"{self.name}: host {name} already exists", errno=errno.EEXIST)
        if any(host.address == address for host in self._hosts.values()):
            raise HostError(f"{self.name}: address {address} is already in use", errno=errno.EADDRINUSE)
        host = self._hosts[name] = FakeHost(self.folder / "hosts" / name, name, address)
        (host.folder / "log").mkdir(parents=True)
        if power:
            await host.power_on()
        return host

    async def remove_host(self, name: str) -> None:
        await self._hosts[name].power_off()
        del self._hosts[name]

    async def run(self, program: Program, *, timeout_s: float, stdin: bytes = b"") -> Completed:
        """Run a program in the lab's directory."""
        host = FakeHost(self.folder, self.name, "")
        host.is_on = True
        return await host.run(program, timeout_s=timeout_s, stdin=stdin)

    async def preload(self, modules: Sequence[str]) -> None:
        """Do nothing: plain child processes cannot share preloaded modules."""

    async def publish(self, name: str, address: str, target_port: int, port: int | None) -> PublishedPort:
        """Record the port without forwarding it, because a fake lab's programs already listen on this machine."""
        self.published[name] = PublishedPort(name, port or target_port, address, target_port)
        return self.published[name]

    async def dial(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Connect to ``port`` on this machine's loopback interface. ``address`` is ignored."""
        async with asyncio.timeout(timeout_s):
            sock = socket.socket()
            sock.setblocking(False)
            try:
                await asyncio.get_running_loop().sock_connect(sock, ("127.0.0.1", port))
            except OSError:
                sock.close()
                raise
            return sock

    async def destroy(self) -> None:
        """Power off all hosts and remove the lab's directory."""
        for host in self._hosts.values():
            await host.power_off()
        shutil.rmtree(self.folder, ignore_errors=True)
