"""HTTP/1.1, as all of Outlast speaks it: load clients and pollers over kept connections, others one request each.

One connection, one request at a time. docs/contributing/design-notes.md says why no library is used.
Source: RFC 9112.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import socket
import ssl
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final, Protocol
from urllib.parse import urlsplit

from outlast.hosts import certificates
from outlast.hosts.base import Lab

HEAD_BYTES_MAX: Final = 64 << 10
BODY_BYTES_MAX: Final = 256 << 20
_NO_BODY: Final = (204, 304)


class Dialer(Protocol):
    """Connects to addresses of a lab from outside it."""

    async def dial(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Return a non-blocking TCP connection. Raises OSError."""
        ...


@dataclass(frozen=True, slots=True)
class Secured:
    """Leads to those servers of a lab that speak TLS when the lab has it."""

    lab: Lab

    async def dial(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """See Dialer."""
        return await self.lab.dial(address, port, timeout_s)


@dataclass(frozen=True, slots=True)
class Answer:
    """An HTTP answer. body: parsed JSON, or the text when it is none. raw: as it came."""

    status: int
    body: object
    raw: bytes = b""

    def field(self, name: str) -> object:
        """Return a field of a JSON object, None when there is none."""
        return self.body.get(name) if isinstance(self.body, Mapping) else None


class HttpConnection:
    """A connection to a server. name: ``host:port``."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, name: str) -> None:
        self._reader = reader
        self._writer = writer
        self.name = name

    @classmethod
    async def open(cls, host: str, port: int, *, tls: bool | ssl.SSLContext = False) -> HttpConnection:
        """Connect. Raises OSError, for a certificate that does not hold too."""
        reader, writer = await asyncio.open_connection(host, port, limit=HEAD_BYTES_MAX, ssl=tls or None)
        return cls(reader, writer, f"{host}:{port}")

    @classmethod
    async def over(cls, sock: socket.socket, name: str, tls: ssl.SSLContext | None = None) -> HttpConnection:
        """Speak over a socket that is connected already; it is closed with this connection."""
        reader, writer = await asyncio.open_connection(
            sock=sock, limit=HEAD_BYTES_MAX, ssl=tls, server_hostname=name.rpartition(":")[0] if tls else None
        )
        return cls(reader, writer, name)

    async def request(
        self, method: str, path: str, body: bytes = b"", headers: Mapping[str, str] | None = None
    ) -> tuple[int, bytes]:
        """Send a request and return status and body. Raises OSError, also for an answer that is no HTTP."""
        more = "".join(f"{key}: {value}\r\n" for key, value in headers.items()) if headers else ""
        head = f"{method} {path} HTTP/1.1\r\nHost: {self.name}\r\n{more}Content-Length: {len(body)}\r\n\r\n"
        self._writer.write(head.encode() + body)
        try:
            await self._writer.drain()
            lines = (await self._reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")
            status = int(lines[0].split(" ", 2)[1])
            fields = {
                name.strip().lower(): value.strip()
                for name, _, value in (line.partition(":") for line in lines[1:] if line)
            }
            return status, b"" if status in _NO_BODY else await self._body(fields)
        except (asyncio.IncompleteReadError, EOFError) as error:
            raise ConnectionError(f"{self.name} closed the connection") from error
        except (ValueError, IndexError, asyncio.LimitOverrunError) as error:
            raise ConnectionError(f"{self.name} sent an invalid HTTP response: {error}") from error

    async def _body(self, fields: Mapping[str, str]) -> bytes:
        if fields.get("transfer-encoding", "").lower() == "chunked":
            return await self._chunks()
        if "content-length" in fields:
            length = int(fields["content-length"])
            if length > BODY_BYTES_MAX:
                raise ValueError(f"the response body is too large ({length:,} bytes)")
            return await self._reader.readexactly(length)
        parts: list[bytes] = []  # it ends where the connection does
        size = 0
        while part := await self._reader.read(HEAD_BYTES_MAX):
            parts.append(part)
            size += len(part)
            if size > BODY_BYTES_MAX:
                raise ValueError("the response body is too large")
        return b"".join(parts)

    async def _chunks(self) -> bytes:
        parts: list[bytes] = []
        total = 0
        while size := int((await self._reader.readuntil(b"\r\n")).split(b";")[0], 16):
            total += size
            if total > BODY_BYTES_MAX:
                raise ValueError("the response body is too large")
            parts.append((await self._reader.readexactly(size + 2))[:-2])
        await self._reader.readuntil(b"\r\n")
        return b"".join(parts)

    def close(self) -> None:
        """Drop the connection."""
        self._writer.transport.abort()  # an orderly end of TLS would wait for the server


_IDLE: Final[ContextVar[dict[tuple[Dialer | None, str, int], HttpConnection]]] = ContextVar("idle")


@contextlib.contextmanager
def keep_alive() -> Iterator[None]:
    """Have ``request`` reuse its connections within a with block, also in tasks that begin and end in it.

    Only for requests that change nothing: one is sent again when the server has closed the connection meanwhile.
    """
    token = _IDLE.set({})
    try:
        yield
    finally:
        for connection in _IDLE.get().values():
            connection.close()
        _IDLE.reset(token)


async def request(
    lab: Dialer | None,
    at: tuple[str, int],
    method: str,
    path: str,
    *,
    timeout_s: float,
    body: object = None,
    user: tuple[str, str] | None = None,
) -> Answer:
    """Send one request and return the answer; outside ``keep_alive`` over a connection of its own.

    lab: whose gate connects; None connects from where this program runs. at: address and port. timeout_s: for all of
    it, connecting included. body: bytes as they are, anything else as JSON. user: (name, password), sent as basic
    authentication (RFC 7617).

    Raises OSError (TimeoutError among them) when nobody answers in time, and for what is no HTTP.
    """
    idle, server = _IDLE.get(None), (lab, *at)

    async def ask(connection: HttpConnection) -> Answer:
        answer = await _exchange(connection, method, path, body, user, keep=idle is not None)
        if idle is not None and idle.setdefault(server, connection) is not connection:
            connection.close()
        return answer

    async with asyncio.timeout(timeout_s):
        if idle and server in idle:
            with contextlib.suppress(OSError):
                return await ask(idle.pop(server))
        if lab is None:
            connection = await HttpConnection.open(*at)
        else:
            tls = certificates.context(lab.lab.folder) if isinstance(lab, Secured) else None
            connection = await HttpConnection.over(await lab.dial(*at, timeout_s), f"{at[0]}:{at[1]}", tls)
        return await ask(connection)


async def fetch(
    url: str,
    method: str = "GET",
    *,
    timeout_s: float,
    body: object = None,
    user: tuple[str, str] | None = None,
    context: ssl.SSLContext | None = None,
) -> Answer:
    """Send one request to a URL, from where this program runs, as ``request`` does. Raises ValueError, too.

    context: for an https URL; by default the system's authorities are trusted.
    """
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise ValueError(f"{url} is not an HTTP URL")
    tls = parts.scheme == "https" and (context or True)
    async with asyncio.timeout(timeout_s):
        connection = await HttpConnection.open(parts.hostname, parts.port or (443 if tls else 80), tls=tls)
        return await _exchange(
            connection, method, (parts.path or "/") + (parts.query and f"?{parts.query}"), body, user
        )


async def _exchange(
    connection: HttpConnection,
    method: str,
    path: str,
    body: object,
    user: tuple[str, str] | None,
    *,
    keep: bool = False,
) -> Answer:
    """Send a request and close the connection, unless it is to be kept and the whole answer came."""
    headers = {} if keep else {"Connection": "close"}
    if body is not None and not isinstance(body, bytes):
        headers["Content-Type"] = "application/json"
        body = json.dumps(body).encode()
    if user is not None:
        headers["Authorization"] = "Basic " + base64.b64encode(":".join(user).encode()).decode()
    with contextlib.ExitStack() as closing:
        closing.callback(connection.close)
        status, raw = await connection.request(method, path, body or b"", headers)
        if keep:
            closing.pop_all()
    try:
        return Answer(status, json.loads(raw), raw)
    except ValueError:
        return Answer(status, raw.decode(errors="replace"), raw)
