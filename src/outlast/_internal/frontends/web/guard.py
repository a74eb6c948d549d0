"""Access control for the web server.

There are three main checks, each against a different attack:

* The Host header must name this server's loopback address. Otherwise, a domain that an attacker points at 127.0.0.1
  could reach the server (DNS rebinding).
* The Origin header, if present, must name this server. Otherwise, any site that is open in the same browser could
  send a request that changes something (CSRF).
* The token, if set, is required to read a lab's state and to act on it. The page takes it from the URL's fragment,
  which browsers do not send. The page then exchanges the token for a cookie that scripts cannot read and other
  sites cannot use.

Source: OWASP cheat sheets on CSRF and on REST security.
"""

from __future__ import annotations

import hmac
import secrets
from dataclasses import dataclass, field
from typing import Final

from starlette.datastructures import MutableHeaders
from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

SESSIONS_MAX: Final = 64
OPEN: Final = frozenset({"/", "/api/v1/session", "/api/v1/openapi.json"})
"""The paths, besides /static/, that are served without the token. None of them reveals anything about a lab."""

SAFE: Final = frozenset({"GET", "HEAD"})
HEADERS: Final = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cache-Control": "no-store",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
}


@dataclass(slots=True)
class Guard:
    """Decides which requests are allowed, and keeps the sessions.

    Attributes:
        token: The access token. If it is "", the server is read-only and needs no authentication.
        port: The port on which the server listens.
    """

    token: str
    port: int
    _sessions: list[str] = field(default_factory=list)

    @property
    def cookie(self) -> str:
        """The cookie's name. The name includes the port, because browsers share cookies among all ports of a host."""
        return f"outlast-{self.port}"

    def admits(self, token: str) -> bool:
        """Return whether a token is correct. The comparison takes constant time."""
        return bool(self.token) and hmac.compare_digest(token.encode(), self.token.encode())

    def open_session(self) -> str:
        """Create a session and return its ID. Only the newest ``SESSIONS_MAX`` sessions stay valid."""
        name = secrets.token_urlsafe(32)
        self._sessions = [*self._sessions, name][-SESSIONS_MAX:]
        return name

    def refusal(self, request: Request) -> tuple[int, str] | None:
        """Return the HTTP status and the message with which to reject a request, or None if it is allowed."""
        own = {f"127.0.0.1:{self.port}", f"localhost:{self.port}"}
        if request.headers.get("host") not in own:
            return 403, "the Host header does not match this server"
        origin = request.headers.get("origin")
        if origin is not None and origin.removeprefix("http://") not in own:
            return 403, "cross-origin requests are not allowed"
        changes = request.method not in SAFE
        if changes and request.headers.get("content-type", "").split(";")[0].strip() != "application/json":
            return 415, "the Content-Type must be application/json"
        if request.url.path in OPEN or request.url.path.startswith("/static/"):
            return None
        if not self.token:
            return (403, "the server was started with --no-token and is read-only") if changes else None
        scheme, _, given = request.headers.get("authorization", "").partition(" ")
        if scheme.lower() == "bearer":
            return None if self.admits(given.strip()) else (401, "invalid token")
        session = request.cookies.get(self.cookie, "")
        if not any(hmac.compare_digest(session.encode(), known.encode()) for known in self._sessions):
            return 401, "the token is missing"
        if changes and origin is None:
            return 403, "a request with a cookie must have an Origin header"
        return None


class GuardMiddleware:
    """Applies a ``Guard`` and adds the security headers. It is plain ASGI, so that it does not buffer streams."""

    def __init__(self, app: ASGIApp, guard: Guard) -> None:
        self._app = app
        self._guard = guard

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass an allowed request to the application, and answer any other with an error."""
        if scope["type"] == "lifespan":
            await self._app(scope, receive, send)
            return
        if scope["type"] != "http":
            return  # the server does not support WebSocket

        async def with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                for name, value in HEADERS.items():
                    headers.setdefault(name, value)
            await send(message)

        refused = self._guard.refusal(Request(scope))
        if refused is None:
            await self._app(scope, receive, with_headers)
        else:
            await JSONResponse({"error": refused[1]}, refused[0])(scope, receive, with_headers)
