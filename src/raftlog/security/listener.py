"""Listens for connections, with or without TLS.

asyncio's own TLS server does not expose a connection until its handshake is complete. Unauthenticated clients
that never finish a handshake could therefore use up the file descriptors that the log needs. This listener
limits the number of handshakes in progress.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from collections.abc import Callable, Iterable
from typing import Final

from raftlog.config import split_address
from raftlog.errors import ConfigError

log = logging.getLogger("raftlog")

HANDSHAKES_MAX: Final = 128
KEEPALIVE: Final = {socket.TCP_KEEPIDLE: 15, socket.TCP_KEEPINTVL: 15, socket.TCP_KEEPCNT: 4}
"""The TCP keepalive settings: idle seconds, seconds between probes, and the number of probes (tcp(7)).

A peer that abandons a connection during a partition cannot report that, and neither can a client whose
machine fails. Nothing is written to such a connection, so without probes its descriptor would stay open
forever.
"""
_TIMEOUT_S: Final = 10.0
_PAUSE_S: Final = 0.01

ProtocolFactory = Callable[[], asyncio.BaseProtocol]
CurrentContext = Callable[[], ssl.SSLContext]


class TlsListener:
    """Accepts TLS connections. ``context`` is called for each connection, because certificates can be reloaded."""

    def __init__(
        self, sockets: list[socket.socket], factory: ProtocolFactory, context: CurrentContext
    ) -> None:
        self._factory, self._context = factory, context
        self._loop = asyncio.get_running_loop()
        self._handshakes: list[asyncio.Task[None]] = []
        self._accepting = [self._loop.create_task(self._accept(listening)) for listening in sockets]

    async def _accept(self, listening: socket.socket) -> None:
        with listening:
            listening.setblocking(False)
            while True:
                try:
                    accepted, address = await self._loop.sock_accept(listening)
                except OSError:  # The process is out of descriptors, or the client has already disconnected.
                    await asyncio.sleep(_PAUSE_S)
                    continue
                task = self._loop.create_task(self._handshake(accepted, address[0]))
                self._handshakes.append(task)
                task.add_done_callback(self._handshakes.remove)
                while len(self._handshakes) > HANDSHAKES_MAX:
                    await self._make_room()

    async def _make_room(self) -> None:
        """Wait briefly for a handshake to finish, or else cancel the oldest, so idle clients cannot block others."""
        done, _ = await asyncio.wait(self._handshakes, timeout=_PAUSE_S, return_when=asyncio.FIRST_COMPLETED)
        if not done:
            self._handshakes[0].cancel()

    async def _handshake(self, accepted: socket.socket, host: str) -> None:
        try:
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await self._loop.connect_accepted_socket(
                self._factory,
                accepted,
                ssl=self._context(),
                ssl_handshake_timeout=_TIMEOUT_S,
                ssl_shutdown_timeout=_TIMEOUT_S,
            )
        except ssl.SSLError as error:
            log.info("the TLS handshake with %s failed: %s", host, error)
        except OSError:
            pass  # This was a port probe, or the client disconnected.

    def close(self) -> None:
        """Stop listening and cancel pending handshakes. Established connections stay open."""
        for task in (*self._accepting, *self._handshakes):
            task.cancel()


Listener = asyncio.Server | TlsListener


async def listen(address: str, factory: ProtocolFactory, context: CurrentContext | None) -> Listener:
    """Listen on host:port, in plaintext if ``context`` is None. Raises ConfigError."""
    host, port = split_address(address)
    loop = asyncio.get_running_loop()
    try:
        if context is None:
            server = await loop.create_server(factory, host, port)
            _keep_alive(server.sockets)
            return server
        found = set(await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM))
        sockets = [socket.create_server(place, family=family) for family, _, _, _, place in found]
    except OSError as error:
        raise ConfigError(f"cannot listen on {address}: {error.strerror or error}") from error
    _keep_alive(sockets)
    return TlsListener(sockets, factory, context)


def _keep_alive(sockets: Iterable[socket.socket]) -> None:
    """Enable TCP keepalive for the connections that these sockets accept."""
    for listening in sockets:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option, value in KEEPALIVE.items():
            listening.setsockopt(socket.IPPROTO_TCP, option, value)
