"""Sends failovers, alerts and verdicts to the user's webhook, each as one POST request with a JSON body.

A separate thread sends the requests, so that a slow or dead receiver does not delay the run. Retries are
limited, undelivered events are counted and reported, and the end of a run waits at most ``FLUSH_S`` for
queued events. If a secret is set, the body is signed with HMAC-SHA256 (RFC 2104), in the header
``X-Outlast-Signature: sha256=<hex>``. Redirects are not followed.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import json
import os
import queue
import threading
import uuid
from collections.abc import Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import urlsplit

import outlast
from outlast._internal.base.clock import deadline_ns, seconds_until, timestamp
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.former_name import VARIABLES, is_former_command, program_name, variable
from outlast._internal.lab.interfaces.http import HttpConnection

URL_VARIABLE: Final = "OUTLAST_WEBHOOK_URL"
SECRET_VARIABLE: Final = "OUTLAST_WEBHOOK_SECRET"
TRIES: Final = 4
PAUSES_S: Final = (0.25, 0.5, 1.0)
TIMEOUT_S: Final = 3.0
FLUSH_S: Final = 3.0
WAITING_MAX: Final = 1000


@dataclass(frozen=True, slots=True)
class Receiver:
    """A webhook endpoint.

    Attributes:
        secret: The key that signs request bodies, or b"" to send them unsigned.
    """

    url: str
    secret: bytes = field(default=b"", repr=False)

    def __post_init__(self) -> None:
        try:
            parts = urlsplit(self.url)
            is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
        except ValueError:
            is_valid = False
        if not is_valid:
            # The message omits the URL, because a token can be anywhere in a malformed one.
            raise ConfigError("invalid webhook URL", key="--webhook", hint="http://HOST:PORT/PATH")

    def headers(self, event: str, delivery: str, body: bytes) -> dict[str, str]:
        headers = {
            "Content-Type": "application/json",
            "User-Agent": f"{program_name()}/{outlast.__version__}",
            "X-Outlast-Event": event,
            "X-Outlast-Delivery": delivery,
        }
        if self.secret:
            headers["X-Outlast-Signature"] = (
                f"sha256={hmac.new(self.secret, body, hashlib.sha256).hexdigest()}"
            )
        if _expects_former_headers():
            headers |= {name.replace("-Outlast-", "-Holdfast-"): value for name, value in headers.items()}
        return headers

    def post(self, event: str, delivery: str, body: bytes, timeout_s: float) -> str:
        """Make one delivery attempt. Return "" if the receiver accepted it, or else the reason for the failure."""
        try:
            status = asyncio.run(self._post(self.headers(event, delivery, body), body, timeout_s))
        except OSError as error:
            return str(error) or type(error).__name__
        return "" if 200 <= status < 300 else f"the server returned HTTP {status}"

    async def _post(self, headers: Mapping[str, str], body: bytes, timeout_s: float) -> int:
        parts = urlsplit(self.url)
        tls = parts.scheme == "https"
        path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
        async with asyncio.timeout(timeout_s):
            connection = await HttpConnection.open(
                str(parts.hostname), parts.port or (443 if tls else 80), tls=tls
            )
            try:
                return (await connection.request("POST", path, body, headers))[0]
            finally:
                connection.close()


_chosen: ContextVar[Receiver | None] = ContextVar("webhook", default=None)


def choose(url: str) -> None:
    """Set the webhook URL for the current context. Raises ConfigError if it is not a valid HTTP or HTTPS URL."""
    _chosen.set(Receiver(url, _secret()))


def receiver() -> Receiver | None:
    """Return the receiver that ``choose`` set, or else the one in ``OUTLAST_WEBHOOK_URL``, or else None."""
    url = variable(URL_VARIABLE)
    return _chosen.get() or (Receiver(url, _secret()) if url else None)


def _expects_former_headers() -> bool:
    """Return whether to also send each ``X-Outlast-*`` header as ``X-Holdfast-*`` (Outlast's former name).

    They are sent if the ``holdfast`` command or a ``HOLDFAST_WEBHOOK_*`` variable is in use.
    """
    return is_former_command() or any(
        os.environ.get(VARIABLES[name]) for name in (URL_VARIABLE, SECRET_VARIABLE)
    )


def _secret() -> bytes:
    return variable(SECRET_VARIABLE).encode()


class Sender:
    """Delivers events in order from a background thread, with at most ``TRIES`` attempts for each."""

    def __init__(self, to: Receiver) -> None:
        self._to = to
        self._waiting: queue.Queue[tuple[str, bytes] | None] = queue.Queue(WAITING_MAX)
        self._stop = threading.Event()
        self._last_ns = 0
        self.delivered = 0
        self.failed = 0
        self.why = ""
        self._thread = threading.Thread(target=self._run, name="webhook", daemon=True)
        self._thread.start()

    def tell(self, event: str, body: Mapping[str, JSON]) -> None:
        """Queue an event without blocking. If the queue is full, the event is dropped and counted as failed."""
        document = {"event": event, "at": timestamp(), **body}
        try:
            self._waiting.put_nowait((event, json.dumps(document).encode()))
        except queue.Full:
            self.failed += 1
            self.why = f"more than {WAITING_MAX} events are queued"

    def close(self, timeout_s: float = FLUSH_S) -> str:
        """Wait up to ``timeout_s`` for queued events. Return a message about undelivered events, or "" if none."""
        self._last_ns = deadline_ns(timeout_s)
        try:
            self._waiting.put_nowait(None)
        except queue.Full:
            self._stop.set()
        self._thread.join(timeout_s)
        self._stop.set()
        left = sum(delivery is not None for delivery in tuple(self._waiting.queue)) + self._thread.is_alive()
        lost = self.failed + left
        if not lost:
            return ""
        return f"{lost} of {lost + self.delivered} events could not be delivered: {self.why or 'the request timed out'}"

    def _run(self) -> None:
        while not self._stop.is_set():
            delivery = self._waiting.get()
            if delivery is None:
                return
            self._deliver(*delivery)

    def _deliver(self, event: str, body: bytes) -> None:
        delivery = str(uuid.uuid4())  # the same for every attempt, so that a receiver can detect duplicates
        for number in range(TRIES):
            timeout_s = (
                TIMEOUT_S if not self._last_ns else min(TIMEOUT_S, max(0.05, seconds_until(self._last_ns)))
            )
            why = self._to.post(event, delivery, body, timeout_s)
            if not why:
                self.delivered += 1
                return
            self.why = why
            if number == TRIES - 1 or self._stop.wait(PAUSES_S[number]):
                break
        self.failed += 1
