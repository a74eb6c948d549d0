"""Sends HTTP requests to a user's program, and records each as an operation of that program.

Requests go out at a steady rate on new connections, whether or not earlier ones have been answered. If the client
waited for each response, it would stop sending requests whenever the service hangs.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import queue
import socket
import threading
import zlib
from collections.abc import Mapping, Sequence
from http.client import HTTPConnection, HTTPException, IncompleteRead
from pathlib import Path
from string import Template
from typing import Final
from urllib.parse import urlsplit

from outlast._internal.base.clock import now_ns
from outlast._internal.base.private_files import write_private
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.application.http_settings import NUMBER_VARIABLE, Request, map_texts
from outlast._internal.postgres.application.response_traits import ObservedResponse, traits_of
from outlast._internal.postgres.clients.line_protocol import OPEN_MAX
from outlast._internal.postgres.clients.own_program import CLIENTS, POLL_S
from outlast._internal.results.history.heartbeat import Heartbeat
from outlast._internal.results.history.http import TIMEOUT
from outlast._internal.results.history.op import ABANDONED, Outcome
from outlast._internal.results.history.recorder import Recorder

_FINISH_NS: Final = NS_PER_S
"""How long the requests that are in flight may still take when the workload ends."""
_CHUNK_BYTES: Final = 1 << 16
_DESCRIBED_BYTES: Final = 1 << 20
_FORM_REDIRECTS: Final = (302, 303)


def is_listening(address: tuple[str, int]) -> bool:
    """Return whether a port accepts connections."""
    with contextlib.suppress(OSError), socket.create_connection(address, POLL_S):
        return True
    return False


class _Exchange:
    """One request and its response. ``run`` and ``cancel`` are called from different threads."""

    def __init__(self, request: Request, variables: Mapping[str, str], timeout_s: float) -> None:
        self._request = request
        self._variables = variables
        self._connection = HTTPConnection(*request.address, timeout=timeout_s)
        self._socket: socket.socket | None = None
        self.response = (0, "", b"")
        """The status, the Location header and the start of the body."""
        self.sent_ns = now_ns()
        self.deadline_ns = self.sent_ns + int(timeout_s * NS_PER_S)

    def run(self) -> tuple[Outcome, str]:
        """Return the outcome and the error. The error quotes nothing that was sent or received."""
        try:
            status = self._status()
        except TimeoutError:
            return Outcome.INFO, TIMEOUT
        except ConnectionRefusedError:
            return Outcome.FAIL, "connection refused"
        except (ConnectionError, IncompleteRead):
            return Outcome.INFO, "connection reset"
        except HTTPException:
            return Outcome.INFO, "invalid response"
        except OSError as error:
            return Outcome.INFO, error.strerror or type(error).__name__
        except ValueError:
            return Outcome.FAIL, "a variable made a header invalid"
        finally:
            self._connection.close()
        # Only a redirect of a form submission counts as success. A redirected GET, for example to a login page, may
        # not have reached the database.
        is_accepted_form = status in _FORM_REDIRECTS and self._request.method not in ("GET", "HEAD")
        if 200 <= status < 300 or is_accepted_form:
            return Outcome.OK, ""
        return Outcome.INFO if status >= 500 else Outcome.FAIL, f"HTTP {status}"

    def cancel(self) -> None:
        """Shut the socket down, so that a slow response does not keep the request's thread alive."""
        if self._socket:
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    def _status(self) -> int:
        request, parts = self._request, urlsplit(self._request.url)
        headers, body = map_texts(
            [request.headers, request.body], lambda text: Template(text).safe_substitute(self._variables)
        )
        if isinstance(body, dict | list):
            body = json.dumps(body)
            if "content-type" not in map(str.lower, headers):
                headers["Content-Type"] = "application/json"
        target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
        self._connection.connect()
        self._socket = self._connection.sock
        self._connection.request(
            request.method,
            target,
            None if body is None else body.encode(),
            {**headers, "Connection": "close"},
        )
        with self._connection.getresponse() as response:
            content = response.read(_DESCRIBED_BYTES)
            while response.read(_CHUNK_BYTES):
                pass
            if response.length:  # bytes are missing, and read(size) does not raise for a truncated body
                raise IncompleteRead(b"")
            self.response = response.status, response.getheader("Location", ""), content
            return response.status


class HttpClient:
    """Sends the configured requests round-robin, from the time when their ports are open until ``stop`` is called.

    Args:
        config: Specifies where the requests are recorded, and the first client number to use for them in the
            history.
        rate_per_s: How many times per second each request is sent.
        variables: The values for ``$NAME`` in headers and bodies.
        responses: The file to which the traits of each successful response are appended, if any.
    """

    def __init__(
        self,
        config: WorkerConfig,
        requests: Sequence[Request],
        rate_per_s: float,
        timeout_s: float,
        variables: Mapping[str, str],
        responses: Path | None = None,
    ) -> None:
        self._responses = responses
        self._requests = requests
        self._interval_ns = int(NS_PER_S / (rate_per_s * len(requests)))
        self._timeout_s = timeout_s
        self._variables = variables
        self._recorder = Recorder(
            Path(config.ops_folder, config.name), clients=CLIENTS, first_process=config.first_process
        )
        self._function = self._recorder.function(config.workload)
        self._heartbeat = Heartbeat(config.ops_folder, "HTTP client")
        self._stopped = threading.Event()
        self._waiting: dict[_Exchange, int] = {}
        """Maps each request in flight to its client number in the recorder."""
        self._free = list(range(OPEN_MAX))
        self._answers: queue.SimpleQueue[tuple[_Exchange, Outcome, str, int]] = queue.SimpleQueue()

    def stop(self) -> None:
        """Send no more requests."""
        self._stopped.set()

    def run(self) -> None:
        """Send and record requests until ``stop``."""
        with self._recorder, self._heartbeat.running():
            for address in {request.address for request in self._requests}:
                while not self._stopped.is_set() and not is_listening(address):
                    self._heartbeat.beat(now_ns())
                    self._stopped.wait(POLL_S)
            due_ns = now_ns()
            for number in itertools.count(1):
                if self._stopped.is_set():
                    break
                self._send(number)
                # If Outlast itself was delayed, skip the missed requests instead of sending them in a burst.
                due_ns = max(due_ns + self._interval_ns, now_ns())
                self._collect(due_ns)
                while now_ns() < due_ns:
                    self._collect(due_ns)
            end_ns = now_ns() + _FINISH_NS
            while self._waiting and now_ns() < end_ns:
                self._collect(end_ns)
            for exchange in list(self._waiting):
                exchange.cancel()
                self._complete(exchange, Outcome.INFO, ABANDONED, now_ns())

    def _send(self, number: int) -> None:
        key = (number - 1) % len(self._requests)
        variables = {**self._variables, NUMBER_VARIABLE: str(number)}
        exchange = _Exchange(self._requests[key], variables, self._timeout_s)
        self._waiting[exchange] = client = self._free.pop()
        self._recorder.invoke(client, self._function, number, exchange.sent_ns, key)
        threading.Thread(target=self._exchange, args=(exchange, key, number), daemon=True).start()

    def _exchange(self, exchange: _Exchange, key: int, number: int) -> None:
        outcome, error = exchange.run()
        self._answers.put((exchange, outcome, error, now_ns()))
        if self._responses and outcome is Outcome.OK:
            traits, checksum = traits_of(*exchange.response), zlib.crc32(exchange.response[-1])
            line = json.dumps(ObservedResponse(now_ns(), key, number, traits, checksum))
            write_private(self._responses, f"{line}\n", append=True)

    def _collect(self, until_ns: int) -> None:
        """Wait for a response, but not past ``until_ns``. Then record all responses and timeouts that have occurred."""
        until_ns = min([until_ns, *(exchange.deadline_ns for exchange in self._waiting)])
        self._heartbeat.beat(until_ns)
        with contextlib.suppress(queue.Empty):
            self._complete(*self._answers.get(timeout=max(0, until_ns - now_ns()) / NS_PER_S))
            while True:
                self._complete(*self._answers.get_nowait())
        at_ns = now_ns()
        for exchange in [exchange for exchange in self._waiting if exchange.deadline_ns <= at_ns]:
            exchange.cancel()
            self._complete(exchange, Outcome.INFO, TIMEOUT, at_ns)

    def _complete(self, exchange: _Exchange, outcome: Outcome, error: str, at_ns: int) -> None:
        # A request that has timed out is already recorded, and is no longer in _waiting.
        if (client := self._waiting.pop(exchange, None)) is not None:
            self._recorder.complete(client, self._recorder.tag(outcome, error=error), 0, at_ns)
            self._free.append(client)
