"""Connections that start on this machine's loopback and leave from another machine: the tool's end of relay.py."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import secrets
from functools import partial
from typing import Final

from outlast.errors import HostError
from outlast.hosts.attached import relay
from outlast.hosts.attached.transport import ANSWER_TIMEOUT_S, MachineAccess
from outlast.pace import scaled

PING_S: Final = 0.25
STALL_S: Final = 1.5
"""A tunnel that is silent for longer may have made an outage that the cluster did not."""


class Tunnel:
    """The way to one machine. trouble: why what went through it proves nothing, "" while all is well."""

    def __init__(self, name: str, process: asyncio.subprocess.Process) -> None:
        assert process.stdin is not None and process.stdout is not None
        self.name, self.trouble = name, ""
        self._process, self._input = process, process.stdin
        self._pipes = relay.Multiplexer(process.stdout, self._write)
        self._numbers = itertools.count(1)
        self._listeners: dict[tuple[str, int], asyncio.Server] = {}
        self._watcher = asyncio.create_task(self._watch())

    @classmethod
    async def open(cls, name: str, access: MachineAccess) -> Tunnel:
        """Carry the relay to a machine. Raises HostError with what ssh or the shell there said."""
        process = await access.carry(name, relay)
        assert process.stdout is not None and process.stderr is not None
        said = b"no answer"
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(scaled(ANSWER_TIMEOUT_S)):
                async for said in process.stdout:  # a login script may speak first
                    if said == relay.GREETING:
                        return cls(name, process)
                said = await process.stderr.read() or said
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
        raise HostError(f"{name}: the relay did not start: {' '.join(said.decode(errors='replace').split())}")

    async def forward(self, host: str, port: int, timeout_ms: int) -> str:
        """Return a loopback address whose port leads to host and port, as the other machine resolves and reaches them.

        The port stays the same, since password files go by it. timeout_ms: TCP_USER_TIMEOUT there. Raises HostError.
        """
        if (host, port) not in self._listeners:
            address = "127." + ".".join(str(1 + secrets.randbelow(254)) for _ in range(3))
            accept = partial(self._accept, json.dumps([host, port, timeout_ms]).encode())
            try:
                self._listeners[host, port] = await asyncio.start_server(accept, address, port)
            except OSError as error:
                raise HostError(
                    f"clients of {self.name} need port {port} on a loopback address here: {error.strerror}",
                    hint=f"have whatever listens on *:{port} on this machine listen on named addresses only",
                ) from error
        return str(self._listeners[host, port].sockets[0].getsockname()[0])

    async def close(self) -> None:
        """End all connections, and the relay."""
        self._watcher.cancel()
        await asyncio.wait([self._watcher])
        self._input.close()
        for listener in self._listeners.values():
            listener.close()
        for queue in self._pipes.channels.values():
            queue.put_nowait(b"")
        try:
            await asyncio.wait_for(self._process.communicate(), scaled(STALL_S))
        except TimeoutError:
            with contextlib.suppress(ProcessLookupError):
                self._process.kill()

    def _write(self, data: bytes) -> None:
        if not self._input.is_closing():
            self._input.write(data)

    async def _accept(
        self, target: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        channel = next(self._numbers)
        self._pipes.channels[channel] = asyncio.Queue()
        self._pipes.send(relay.OPEN, channel, target)
        await self._pipes.splice(channel, reader, writer)

    async def _watch(self) -> None:
        try:
            while True:
                asyncio.get_running_loop().call_later(PING_S, self._pipes.send, relay.PING)
                async with asyncio.timeout(PING_S + scaled(STALL_S)):
                    await self._pipes.receive()
        except TimeoutError:
            self.trouble = f"the connection to {self.name} stalled for {scaled(STALL_S):g} s"
        except EOFError:
            self.trouble = f"the connection to {self.name} was lost"
