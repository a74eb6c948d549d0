"""Sends HTTP requests to a user's program, and records each as an operation of that program.

Requests go out at a steady rate on new connections, whether or not earlier ones have been answered. If the client
waited for each response, it would stop sending requests whenever the service hangs.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import queue
import threading
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import Final, NamedTuple

from outlast._internal.base.clock import now_ns
from outlast._internal.base.private_files import write_private
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import joined
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.application.http_exchange import Exchange, is_listening
from outlast._internal.postgres.application.http_login import LoginSession
from outlast._internal.postgres.application.http_settings import Request
from outlast._internal.postgres.application.http_survey import UrlSurveyor
from outlast._internal.postgres.application.response_traits import ObservedResponse, traits_of
from outlast._internal.postgres.application.worker_reports import WorkerReport
from outlast._internal.postgres.clients.line_protocol import OPEN_MAX
from outlast._internal.postgres.clients.own_program import CLIENTS, POLL_S
from outlast._internal.results.history.heartbeat import Heartbeat
from outlast._internal.results.history.http import TIMEOUT
from outlast._internal.results.history.op import ABANDONED, Outcome
from outlast._internal.results.history.recorder import Recorder
from outlast._internal.results.history.rehearsal import StageName

_FINISH_NS: Final = NS_PER_S
"""How long the requests that are in flight may still take when the workload ends."""
_FIRST_UNSENT: Final = 9
_UNSENT_EVERY: Final = 53


def _request_numbers() -> Iterator[int]:
    """Count from 1, but leave out a few numbers. Those gaps tell stored request numbers from a serial column."""
    return (number for number in itertools.count(1) if number % _UNSENT_EVERY != _FIRST_UNSENT)


class HttpStart(NamedTuple):
    """How the requests begin.

    Attributes:
        report: Receives each step of the start.
        is_paused: Returns whether the request with this index is left out for the moment.
    """

    login: Sequence[Request] = ()
    report: Callable[[WorkerReport], None] = lambda _report: None
    is_lab: bool = False
    is_paused: Callable[[int], bool] = lambda _key: False


class HttpClient:
    """Sends the configured requests round-robin, from the login until ``stop`` is called.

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
        start: HttpStart | None = None,
    ) -> None:
        login, report, is_lab, self._is_paused = start or HttpStart()
        self._addresses = sorted({request.address for request in (*login, *requests)})
        self._login = LoginSession(login, variables, timeout_s)
        self._surveyor = UrlSurveyor(requests, timeout_s, is_lab=is_lab)
        self._report = report
        self._responses = responses
        self._requests = requests
        self._interval_ns = int(NS_PER_S / (rate_per_s * len(requests)))
        self._timeout_s = timeout_s
        self._recorder = Recorder(
            Path(config.ops_folder, config.name), clients=CLIENTS, first_process=config.first_process
        )
        self._function = self._recorder.function(config.workload)
        self._heartbeat = Heartbeat(config.ops_folder, "HTTP client")
        self._stopped = threading.Event()
        self._waiting: dict[Exchange, int] = {}
        """Maps each request in flight to its client number in the recorder."""
        self._free = list(range(OPEN_MAX))
        self._answers: queue.SimpleQueue[tuple[Exchange, Outcome, str, int]] = queue.SimpleQueue()

    def stop(self) -> None:
        """Send no more requests."""
        self._stopped.set()
        self._login.cancel()

    def run(self) -> None:
        """Send and record requests until ``stop``."""
        with self._recorder, self._heartbeat.running():
            with ThreadPoolExecutor(1) as thread:
                start = thread.submit(self._start)
                while wait([start], POLL_S).not_done:
                    self._heartbeat.beat(now_ns())
            if not start.result():
                return
            due_ns = now_ns()
            for turn, number in enumerate(_request_numbers()):
                if self._stopped.is_set():
                    break
                self._send(turn % len(self._requests), number)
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

    def _start(self) -> bool:
        """Wait for the program's ports, and log in. Return whether that succeeded."""
        for address in self._addresses:
            while not is_listening(address):
                if self._stopped.wait(POLL_S):
                    return False
        ports = joined(sorted({str(port) for _host, port in self._addresses}))
        self._report(WorkerReport(StageName.PROGRAM, f"listens on port {ports}"))
        for report in self._login.run():
            self._report(report)
            if report.has_failed:
                return False
        return True

    def _send(self, key: int, number: int) -> None:
        if self._is_paused(key):
            return
        exchange = Exchange(self._requests[key], self._login.visitor(number), self._timeout_s)
        self._waiting[exchange] = client = self._free.pop()
        self._recorder.invoke(client, self._function, number, exchange.sent_ns, key)
        threading.Thread(target=self._exchange, args=(exchange, key, number), daemon=True).start()

    def _exchange(self, exchange: Exchange, key: int, number: int) -> None:
        packets = self._surveyor.packets(key)
        outcome, error = exchange.run()
        self._answers.put((exchange, outcome, error, now_ns()))
        if outcome is not Outcome.OK:
            return
        response = exchange.response
        if survey := self._surveyor.add(key, response, self._login.visitor(number), packets):
            self._report(WorkerReport(StageName.REQUESTS, survey=survey))
        if self._responses:
            traits = traits_of(response.status, response.location, response.body)
            line = json.dumps(ObservedResponse(now_ns(), key, number, traits, zlib.crc32(response.body)))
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

    def _complete(self, exchange: Exchange, outcome: Outcome, error: str, at_ns: int) -> None:
        # A request that has timed out is already recorded, and is no longer in _waiting.
        if (client := self._waiting.pop(exchange, None)) is not None:
            self._recorder.complete(client, self._recorder.tag(outcome, error=error), 0, at_ns)
            self._free.append(client)
