"""Forwards connections from this machine's loopback through a remote machine. This is the local end of relay.py."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import secrets
from collections.abc import Callable
from functools import partial
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.attached import relay
from outlast._internal.lab.hosts.attached.start_errors import NoRelayError
from outlast._internal.lab.hosts.attached.transport import ANSWER_TIMEOUT_S, MachineAccess

PING_S: Final = 0.25
STALL_S: Final = 1.5
"""How long the tunnel may be silent before it counts as stalled, in seconds.

After a stall, an observed outage may have been caused by the tunnel and not by the cluster.
"""
LOST_S: Final = 5.0


class Tunnel:
    """A tunnel to one remote machine.

    Attributes:
        trouble: A description of the latest stall or loss of the tunnel, which makes measurements through it
            unreliable. Empty if there has been none.
        report: Called with the description of each such problem.
    """

    def __init__(self, name: str, process: asyncio.subprocess.Process) -> None:
        assert process.stdin is not None and process.stdout is not None
        self.name, self.trouble = name, ""
        self.report: Callable[[str], None] = lambda _trouble: None
        self._process, self._input = process, process.stdin
        self._pipes = relay.Multiplexer(process.stdout, self._write)
        self._numbers = itertools.count(1)
        self._listeners: dict[tuple[str, int], asyncio.Server] = {}
        self._watcher = asyncio.create_task(self._watch())

    @classmethod
    async def open(cls, name: str, access: MachineAccess) -> Tunnel:
        """Start the tunnel's remote end, relay.py, on a machine.

        If it does not start, this raises HostError with the output of ssh or the remote shell.
        """
        process = await access.carry(name, relay)
        assert process.stdout is not None and process.stderr is not None
        said = b"no answer"
        try:
            async with asyncio.timeout(scaled(ANSWER_TIMEOUT_S)):
                async for said in process.stdout:  # a login script may print something first
                    if said == relay.GREETING:
                        return cls(name, process)
                said = await process.stderr.read() or said
        except TimeoutError:
            pass
        except asyncio.CancelledError:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            raise
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
        raise NoRelayError(name, " ".join(said.decode(errors="replace").split()))

    @property
    def is_lost(self) -> bool:
        """Whether the relay has exited, or has been silent for so long that the tunnel was given up."""
        return self._watcher.done()

    @property
    def is_in_use(self) -> bool:
        """Whether any connection is open through the tunnel."""
        return bool(self._pipes.channels)

    async def carry(
        self,
        host: str,
        port: int,
        timeout_ms: int,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        """Forward one local connection to ``host:port`` through the tunnel, until either side closes it.

        See ``forward`` for the arguments.
        """
        if self.is_lost:
            writer.close()
            return
        channel = next(self._numbers)
        self._pipes.channels[channel] = asyncio.Queue()
        self._pipes.send(relay.OPEN, channel, json.dumps([host, port, timeout_ms]).encode())
        await self._pipes.splice(channel, reader, writer)

    async def forward(self, host: str, port: int, timeout_ms: int) -> str:
        """Listen on a loopback address that forwards to ``host:port``, and return that address. Raises HostError.

        The remote machine resolves ``host`` and connects to it. The local port is the same as the remote one,
        because entries in password files are matched by port.

        Args:
            timeout_ms: The connect timeout and TCP_USER_TIMEOUT of the remote connection.
        """
        if (host, port) not in self._listeners:
            address = "127." + ".".join(str(1 + secrets.randbelow(254)) for _ in range(3))
            accept = partial(self.carry, host, port, timeout_ms)
            try:
                self._listeners[host, port] = await asyncio.start_server(accept, address, port)
            except OSError as error:
                raise HostError(
                    f"cannot listen on loopback port {port} for the clients of {self.name}: {error.strerror}",
                    hint=f"configure the local program that listens on *:{port} to listen on specific addresses only",
                ) from error
        return str(self._listeners[host, port].sockets[0].getsockname()[0])

    async def close(self) -> None:
        """Close all connections and stop the relay."""
        self._watcher.cancel()
        await asyncio.wait([self._watcher])
        self._input.close()
        for listener in self._listeners.values():
            listener.close()
        self._end_channels()
        try:
            await asyncio.wait_for(self._process.communicate(), scaled(STALL_S))
        except TimeoutError:
            with contextlib.suppress(ProcessLookupError):
                self._process.kill()

    def _write(self, data: bytes) -> None:
        if not self._input.is_closing():
            self._input.write(data)

    def _note(self, trouble: str) -> None:
        self.trouble = f"the connection to {self.name} {trouble}"
        self.report(self.trouble)

    async def _receive(self) -> None:
        with contextlib.suppress(EOFError):
            while True:
                await self._pipes.receive()

    async def _watch(self) -> None:
        """Ping the relay until it is lost, and report stalls.

        A pause of this process also counts as a stall, because it delays the clients that use the tunnel just
        as long.
        """
        receiving, loop = asyncio.create_task(self._receive()), asyncio.get_running_loop()
        heard_at, frames, silent_pings = loop.time(), 0, 0
        try:
            while silent_pings * PING_S < scaled(LOST_S):
                self._pipes.send(relay.PING)
                if (await asyncio.wait([receiving], timeout=PING_S))[0]:
                    break
                if loop.time() - heard_at > PING_S + scaled(STALL_S):
                    self._note(f"stalled for {scaled(STALL_S):g} s")
                silent_pings += 1
                if frames != self._pipes.frames:
                    heard_at, frames, silent_pings = loop.time(), self._pipes.frames, 0
            self._note("was lost")
            self._end_channels()
        finally:
            receiving.cancel()
            await asyncio.wait([receiving])

    def _end_channels(self) -> None:
        for queue in self._pipes.channels.values():
            queue.put_nowait(b"")
