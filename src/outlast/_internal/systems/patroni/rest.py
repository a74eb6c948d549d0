"""The client of Patroni's REST API, for labs, attached clusters and the exporter.

Source: Patroni documentation, "Patroni REST API".
"""

from __future__ import annotations

import ssl
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.errors import ClusterError, StalledError
from outlast._internal.lab.interfaces import http

REST_PORT: Final = 8008
_UNAUTHORIZED: Final = 401
_FORBIDDEN: Final = 403

_UNFINISHED: Final = (
    # Patroni wrote the switchover or failover request to the DCS, but saw no new leader (api.py,
    # poll_failover_result).
    *(
        f"{action} {result}"
        for action in ("Switchover", "Failover")
        for result in ("status unknown", "failed")
    ),
    # Patroni stopped the server, which did not start again (ha.py, restart).
    "restart failed",
    "postgres is still starting",
)


def is_unfinished(status: int, body: str) -> bool:
    """Return whether a reply means that Patroni accepted a request and did not finish it."""
    return status == 503 and body.startswith(_UNFINISHED)


def raise_if_unfinished(answer: http.Answer, operation: str) -> None:
    """Raise StalledError if Patroni accepted a request and did not finish it. Any other error reply is a refusal."""
    if is_unfinished(answer.status, str(answer.body)):
        raise StalledError(f"Patroni accepted the {operation} and then reported: {answer.body}")


class MoveRefusedError(ClusterError):
    """Patroni refused a switchover or failover.

    Attributes:
        needs_login: It refused because it requires a password.
        needs_certificate: It refused because it requires a client certificate, as with ``verify_client:
            optional``.
    """

    def __init__(self, action: str, answer: http.Answer) -> None:
        super().__init__(f"Patroni refused the {action}: {answer.status} {answer.body}")
        self.needs_login = answer.status == _UNAUTHORIZED
        self.needs_certificate = answer.status == _FORBIDDEN and "certificate" in str(answer.body)


@dataclass(frozen=True, slots=True)
class PatroniApi:
    """The REST API of one node.

    Attributes:
        at: A URL, or an address and a port.
        login: The user name and password to send.
        dialer: Opens the connection if this process cannot reach the address directly.
        tls: The context for an https URL. By default, the system's certificate authorities are trusted.
    """

    node: str
    at: str | tuple[str, int]
    login: tuple[str, str] | None = field(default=None, repr=False)
    dialer: http.Dialer | None = None
    tls: ssl.SSLContext | None = None

    async def request(self, method: str, path: str, body: object = None, *, timeout_s: float) -> http.Answer:
        """Send a request. Raises OSError when Patroni does not answer, or the URL is malformed."""
        if not isinstance(self.at, str):
            return await http.request(
                self.dialer, self.at, method, path, timeout_s=timeout_s, body=body, user=self.login
            )
        try:
            return await http.fetch(
                self.at.rstrip("/") + path,
                method,
                timeout_s=timeout_s,
                body=body,
                user=self.login,
                context=self.tls,
            )
        # SSLCertVerificationError is also a ValueError. Re-raise it here, so that the next clause does not convert it.
        except ssl.SSLError:
            raise
        except ValueError as error:
            raise ConnectionError(str(error)) from error

    async def is_alive(self, timeout_s: float) -> bool:
        """Return whether the liveness check passes. The check is cheap, because it runs no SQL query."""
        try:
            return (await self.request("GET", "/liveness", timeout_s=timeout_s)).status == 200
        except OSError:
            return False

    async def move(self, action: str, timeout_s: float, **nodes: str | None) -> None:
        """Request a ``switchover`` or ``failover``, and return when Patroni has finished it.

        Args:
            nodes: The Patroni member names of the ``leader`` and the ``candidate``.

        Raises:
            MoveRefusedError: Patroni refused the request.
            StalledError: Patroni accepted the request but did not finish it.
            ClusterError: Patroni did not respond. The cause is the OSError.
        """
        wanted = {role: node for role, node in nodes.items() if node is not None}
        try:
            answer = await self.request("POST", f"/{action}", wanted, timeout_s=timeout_s)
        except OSError as error:
            raise ClusterError(f"Patroni on {self.node} did not respond: {error}") from error
        raise_if_unfinished(answer, action)
        if answer.status != 200:
            raise MoveRefusedError(action, answer)
