"""Runs commands on a remote machine, and provides the client for the remote agent in remote_agent.py."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import itertools
import json
import re
import shlex
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from types import ModuleType
from typing import Any, Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.attached import remote_agent
from outlast._internal.lab.hosts.attached.start_errors import OLD_PYTHON

DOCKER: Final = "docker://"
SSH: Final = "ssh://"
SILENCE_S: Final = 30.0
"""How long, by default, the agent waits for a message from Outlast before it undoes every fault, in seconds.

This timeout is not scaled on a slow machine.
"""
HEARTBEAT_S: Final = 1.0
ANSWER_TIMEOUT_S: Final = 15.0
CLOCK_SAMPLES: Final = 8
JOURNAL_FOLDERS: Final = ("/run", "/dev/shm", "/tmp")

_SSH: Final = (
    "ssh",
    "-T",
    "-a",
    "-oBatchMode=yes",
    "-oStrictHostKeyChecking=yes",
    "-oClearAllForwardings=yes",
    "-oRemoteCommand=none",
)
_IPV6_HOST: Final = re.compile(r"(?:ssh://)?(?P<user>[^@]+@)?\[(?P<address>[^]]+)\](?::(?P<port>\d+))?")
_BOOT: Final = (
    f"import sys;sys.version_info<(3,9) and sys.exit('{OLD_PYTHON}');exec(sys.stdin.buffer.read({{}}))"
)


@dataclass(frozen=True, slots=True)
class MachineAccess:
    """Describes how to run a command on a remote machine.

    Attributes:
        via: How to reach the machine: ``ssh://USER@HOST:PORT``, ``docker://CONTAINER``, or a list of arguments to
            put in front of each command, such as a ``kubectl exec`` command line.
    """

    via: str | Sequence[str]
    python: str = "python3"
    sudo: bool = False
    ssh_options: Sequence[str] = ()
    journal_folders: Sequence[str] = JOURNAL_FOLDERS
    silence_s: float = SILENCE_S
    privileged: bool = True

    def command(self, argv: Sequence[str]) -> list[str]:
        """Return the local command line that runs ``argv`` on the remote machine. ssh and sudo never prompt."""
        words = ["sudo", "-n", "--", *argv] if self.sudo else list(argv)
        if not isinstance(self.via, str):
            return [*self.via, *words]
        if self.via.startswith(DOCKER):
            rights = ("--user=0", f"--privileged={str(self.privileged).lower()}")
            return ["docker", "exec", "-i", *rights, self.via.removeprefix(DOCKER), *argv]
        destination = ["--", self.via]
        if found := _IPV6_HOST.fullmatch(self.via):  # OpenSSH rejects an address in brackets
            port = ["-p", found["port"]] if found["port"] else []
            destination = [*port, "--", f"{found['user'] or ''}{found['address']}"]
        # sshd passes the remote command to a shell, so it must be quoted.
        return [*_SSH, *self.ssh_options, *destination, shlex.join(words)]

    async def carry(self, name: str, program: ModuleType) -> asyncio.subprocess.Process:
        """Start a Python module on the remote machine, by sending its source over stdin. Raises HostError.

        Args:
            name: The machine's name, for error messages.
        """
        source = inspect.getsource(program).encode()
        python = [self.python, "-I", "-S", "-B", "-c", _BOOT.format(len(source))]
        argv = self.command([*python, "outlast-agent", str(self.silence_s), *self.journal_folders])
        pipe = asyncio.subprocess.PIPE
        try:
            # Use a new session, so that Ctrl-C does not kill the connection that is needed to heal faults.
            process = await asyncio.create_subprocess_exec(
                *argv, stdin=pipe, stdout=pipe, stderr=pipe, start_new_session=True, limit=1 << 22
            )
        except OSError as error:
            raise HostError(f"{name}: cannot run {argv[0]}: {error.strerror}") from error
        assert process.stdin is not None
        process.stdin.write(source)
        return process


class RemoteAgentClient:
    """The client for an agent that is running on a remote machine.

    Attributes:
        name: The machine's name, for error messages.
    """

    def __init__(self, name: str, process: asyncio.subprocess.Process) -> None:
        assert process.stdin is not None and process.stdout is not None and process.stderr is not None
        self.name = name
        self._process, self._input = process, process.stdin
        self._last_line = b""
        self._numbers = itertools.count(1)
        self._replies: dict[int, asyncio.Future[tuple[str | None, Any]]] = {}
        self._errors = asyncio.create_task(process.stderr.read())
        self._listener = asyncio.create_task(self._listen(process.stdout))
        self._heart: asyncio.Task[None] | None = None

    @classmethod
    async def start(cls, name: str, access: MachineAccess) -> RemoteAgentClient:
        """Start the agent on a machine. Raises HostError with the output of ssh, sudo or the remote shell."""
        agent = cls(name, await access.carry(name, remote_agent))
        try:
            await agent._exchange(0, b"", 0)
        except HostError as error:
            said = await agent.close()
            # A Docker daemon that itself lacks some capabilities cannot run a privileged command.
            if access.privileged and "unable to apply caps" in said:
                return await cls.start(name, replace(access, privileged=False))
            raise HostError(f"{name}: the agent did not start: {said}" if said else error.message) from error
        except asyncio.CancelledError:  # ssh may wait for minutes for a machine that is rebooting
            with contextlib.suppress(ProcessLookupError):
                agent._process.kill()
            raise
        agent._heart = asyncio.create_task(agent._beat())
        return agent

    @property
    def is_connected(self) -> bool:
        """Whether the connection is still open."""
        return not self._listener.done() and not self._input.is_closing()

    async def ask(self, op: str, takes_s: float = 0.0, **arguments: object) -> Any:
        """Call a function in the agent and return its result. Raises HostError.

        Args:
            takes_s: How long the function may run. This is added to the timeout for the reply.
        """
        number = next(self._numbers)
        return await self._exchange(number, json.dumps([number, op, arguments]).encode() + b"\n", takes_s)

    async def clock_offset(self) -> tuple[float, float]:
        """Return how far the remote wall clock is ahead of the local one, and the maximum error, both in seconds.

        The clock is sampled several times, and the sample with the shortest round trip is used. The maximum
        error is half of that round trip. Source: Cristian's algorithm.
        """
        samples = []
        for _ in range(CLOCK_SAMPLES):
            sent, theirs, received = time.time(), await self.ask("time"), time.time()
            samples.append((theirs - (sent + received) / 2, (received - sent) / 2))
        return min(samples, key=lambda sample: sample[1])

    async def close(self) -> str:
        """Close the connection, which makes the agent undo any remaining faults and exit.

        Returns the end of the error output of the command that ran the agent, such as ssh or docker exec.
        """
        self._input.close()
        await asyncio.wait([self._listener, self._errors], timeout=scaled(remote_agent.WAIT_S))
        said = (self._errors.result() if self._errors.done() else b"") or self._last_line
        for task in filter(None, (self._heart, self._listener, self._errors)):
            task.cancel()
        try:
            await asyncio.wait_for(self._process.wait(), scaled(HEARTBEAT_S))
        except TimeoutError:
            with contextlib.suppress(ProcessLookupError):
                self._process.kill()
        return " ".join(said[-remote_agent.OUTPUT_BYTES :].decode(errors="replace").split())

    async def _exchange(self, number: int, request: bytes, takes_s: float) -> Any:
        reply = self._replies[number] = asyncio.get_running_loop().create_future()
        timeout_s = takes_s + scaled(ANSWER_TIMEOUT_S)
        try:
            if self.is_connected:
                self._input.write(request)
                either: list[asyncio.Future[Any]] = [reply, self._listener]
                await asyncio.wait(either, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        finally:
            del self._replies[number]
        if not reply.done():
            what = f"did not respond within {timeout_s:g} s" if self.is_connected else "is disconnected"
            self._input.close()  # stop the heartbeats, so that the agent undoes its faults if it is alive
            raise HostError(f"{self.name}: the agent {what}")
        error, result = reply.result()
        if error is not None:
            raise HostError(f"{self.name}: {error}")
        return result

    async def _listen(self, output: asyncio.StreamReader) -> None:
        async for line in output:
            if self._heart is None:
                self._last_line = line  # docker exec reports its errors on stdout
            # Ignore a login script's output, or a reply that arrived too late.
            with contextlib.suppress(ValueError, TypeError, KeyError):
                greets = line.strip() == remote_agent.GREETING.encode()
                number, error, result = (0, None, None) if greets else json.loads(line)
                self._replies[number].set_result((error, result))

    async def _beat(self) -> None:
        while self.is_connected:
            self._input.write(b"\n")
            await asyncio.sleep(HEARTBEAT_S)
