"""Kafka client connections. Responses are sent in the order of the requests, as the protocol requires.

Each request has a slot in its connection's response queue, so a producer can have many Produce requests in
flight. Other requests are processed one at a time. A protocol error closes that client's connection and has
no other effect.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
import struct
import time
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from typing import Final, cast

from raftlog.errors import ProtocolError
from raftlog.kafka import apis, produce_fetch
from raftlog.kafka.backpressure import SMALL_BYTES
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import CALLER, Caller
from raftlog.kafka.errors import code
from raftlog.kafka.fetches import PendingFetch
from raftlog.kafka.login import Login
from raftlog.kafka.pending_response import PendingResponse
from raftlog.kafka.produce_run import read_run
from raftlog.kafka.produces import ProduceStep
from raftlog.kafka.schemas import refusal
from raftlog.node.ready_loop import UNKNOWN
from raftlog.security.listener import Listener, listen
from raftlog.security.users import ANONYMOUS, UNAUTHENTICATED
from raftlog.store.commands import Outcome
from raftlog.store.transactions import Origin

log = logging.getLogger("raftlog")

_HEADER: Final = struct.Struct(">hhih")
_REQUESTS_MAX: Final = 1_000
_SWEEP_S: Final = 0.1
_ARRIVAL_S: Final = 60.0
"""The time within which a large request must be received completely."""
_TINY_BYTES: Final = 4 << 10
"""The size up to which a response is not counted towards a client's unread bytes when it is queued.

Such responses are still counted once the transport's send buffer exceeds SMALL_BYTES.
"""
_TLS_WRITE_BYTES: Final = 256 << 10
"""The limit on the bytes in one write to a TLS transport.

The transport's reported buffer size omits the write that filled the socket, so that write must be small.
"""
_LOGIN_S: Final = 10.0
_LOGIN_BYTES_MAX: Final = 4 << 10
_LOGIN_REQUESTS_MAX: Final = 8
PRODUCE, FETCH, API_VERSIONS = 0, 1, 18
_PRODUCES: Final = tuple(
    struct.pack(">hh", PRODUCE, version) for version in range(3, apis.APIS[PRODUCE].versions[1] + 1)
)
"""The first bytes (API key and version) of the supported Produce requests."""


class ClientConnection(asyncio.Protocol):
    """The connection to one client."""

    def __init__(self, server: KafkaServer) -> None:
        self._server, self._broker = server, server.broker
        self._buffer = bytearray()
        self._slots: deque[PendingResponse] = deque()
        self._unanswered = 0
        self._transport: asyncio.Transport | None = None
        self._task: asyncio.Task[None] | None = None
        self._backpressure = server.broker.backpressure
        self._held = self._retired = False
        self._turns = server.broker.node.turns
        self._current: PendingResponse | None = None
        """The place in the response queue of the non-Produce request that is being processed, if there is one."""
        self._proposing: Iterator[ProduceStep] | None = None
        """The remaining steps of a Produce request that ``_produce_many`` is handling, or None.

        Later requests wait until these steps are done.
        """
        self._arrives_until = 0.0
        self.host = ""
        self.origin = Origin(secrets.randbits(62), server.broker.node.controller.ready_loop.applied)
        self.unread = self.arriving = 0
        self._credentials = server.broker.node.credentials
        self.user = UNAUTHENTICATED if self._credentials else ANONYMOUS
        self._login = Login(self._credentials.users) if self._credentials else None
        self._login_until = time.monotonic() + _LOGIN_S
        self._login_requests = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Register the connection, and abort it if that exceeds a connection limit."""
        # uvloop's transport class does not inherit from asyncio's.
        self._transport = cast(asyncio.Transport, transport)
        self.host = str((transport.get_extra_info("peername") or ("",))[0])
        self._server.connections.add(self)
        if not self._backpressure.connected(self):
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._server.connections.discard(self)
        self._backpressure.disconnected(self)
        self._backpressure.held -= self._held
        self._broker.fetches.forget(self)
        if self._task is not None:
            self._task.cancel()
        # Break the reference cycles. The task, the Produce steps and each slot's timeout callback all refer to a
        # request and back to this connection.
        self._task = self._proposing = None
        for slot in self._slots:
            slot.late = None

    def data_received(self, data: bytes) -> None:
        """Buffer the data, and process the requests that are now complete."""
        if self._transport is None or self._transport.is_closing():
            return  # TLS still delivers data that it had received before the connection was closed.
        try:
            self._buffer += data
        except MemoryError:
            self.out_of_memory()
            return
        if not self._held:
            self._take_whole()

    def _take_whole(self) -> None:
        buffer = self._buffer
        try:
            while (self._proposing is None or self._propose(self._proposing)) and len(buffer) >= 4:
                length = int.from_bytes(buffer[:4], signed=True)
                length_max = _LOGIN_BYTES_MAX if self._login else self._broker.settings.request_bytes_max
                if not _HEADER.size <= length <= length_max:
                    raise ProtocolError(f"invalid request size: {length} bytes")
                if self._turns.is_over():
                    self._give_way()
                    break
                if len(buffer) - 4 < length:
                    if not self.arriving and not self._may_arrive(length):
                        self._hold()
                    break
                if (self.unread or self._unanswered >= _REQUESTS_MAX) and not self._may_ask():
                    self._hold()
                    break
                if self._current and not buffer.startswith(_PRODUCES, 4):
                    # Process one request at a time, as Kafka does. Backpressure cannot account for responses
                    # that have not been built yet.
                    self._hold()
                    break
                if self.arriving:
                    self._backpressure.arrived(self)
                request = bytes(memoryview(buffer)[4 : 4 + length])
                del buffer[: 4 + length]  # Deleting from the front of a bytearray is cheap.
                self._take(request)
        except ProtocolError as error:
            log.info("closing a client's connection: protocol error: %s", error)
            self.close()
        except MemoryError:
            self.out_of_memory()

    def _propose(self, steps: Iterator[ProduceStep]) -> bool:
        """Propose batches until a step must wait or the time slice ends. Return whether all have been proposed."""
        for awaited in steps:
            if awaited is not None:
                self._hold()
                awaited.add_done_callback(lambda _: self.look_again())
                return False
            if self._turns.is_over():
                self._give_way()
                return False
        self._proposing = None
        return True

    def _give_way(self) -> None:
        self._hold()
        self._turns.later(self.look_again)

    # --- back-pressure ------------------------------------------------------------------------------------

    def _may_arrive(self, length: int) -> bool:
        self._arrives_until = time.monotonic() + _ARRIVAL_S
        return self._backpressure.lets_arrive(self, length)

    def _may_ask(self) -> bool:
        return self._unanswered < _REQUESTS_MAX and self._backpressure.admits(self)

    def _hold(self) -> None:
        """Pause reading, so that further requests wait in the client's socket."""
        if not self._held and self._transport is not None:
            self._held = True
            self._backpressure.held += 1
            self._transport.pause_reading()

    def resume_writing(self) -> None:
        """Called by the transport when the client has read most of its buffered responses."""
        self.look_again()

    def look_again(self) -> None:
        """Update the client's unread bytes, and resume processing its requests if backpressure allows."""
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        if self.unread:
            self._backpressure.note_unread(self, transport.get_write_buffer_size())
        if self._held and self._may_ask():
            self._held = False
            self._backpressure.held -= 1
            self._take_whole()
            if not self._held and not transport.is_closing():
                transport.resume_reading()

    # --- requests -----------------------------------------------------------------------------------------

    def _take(self, request: bytes) -> None:
        key, version, correlation, client = _HEADER.unpack_from(request)
        api = apis.APIS.get(key)
        at = _HEADER.size + max(0, client)
        head = correlation.to_bytes(4, "big", signed=True)
        if self._login is not None:
            self._login_requests += 1
            if self._login_requests > _LOGIN_REQUESTS_MAX:
                raise ProtocolError("too many requests before logging in")
            if key != API_VERSIONS:
                self.fill(self._slot(), head + self._login.answer(key, version, request, at))
                self._follow_login(self._login)
                return
        low, high = api.versions if api is not None else (0, -1)
        if key == API_VERSIONS and version > high:
            # KIP-511 specifies a version 0 response here, because every client can parse that.
            versions = b"".join(struct.pack(">hhh", k, *a.versions) for k, a in sorted(apis.APIS.items()))
            body = struct.pack(">hi", code("UNSUPPORTED_VERSION"), len(apis.APIS)) + versions
            self.fill(self._slot(), head + body)
        elif api is None or not low <= version <= high:
            log.info("rejected an unsupported request: API key %d, version %d", key, version)
            self._begin(partial(refusal, key, version, request, at, self._turns), head, request[:at])
        elif key == PRODUCE:
            self._produce(version, head, request, at)
        elif key == FETCH:
            slot = self._current = self._slot()
            fetch = produce_fetch.read_fetch(version, request, at)

            def answer(fetched: list[produce_fetch.Fetched]) -> None:
                self.fill(slot, head + produce_fetch.write_fetch(version, fetched, code(fetch.error)))

            self._broker.fetches.fetch(PendingFetch(self, self.user, fetch, answer))
        else:
            self._begin(partial(apis.answer, self._broker, api, version, request, at), head, request[:at])

    def _follow_login(self, login: Login) -> None:
        if login.failure:
            name = (login.claimed and login.claimed.name) or "an unknown user"
            log.warning("%s at %s failed to log in: %s", name, self.host, login.failure)
            # Leave time for the response to be sent before the connection is closed.
            self._login_until = time.monotonic() + _SWEEP_S
        elif login.user is not None:
            self.user, self._login = login.user, None
            if self._is_revoked():
                raise ProtocolError(f"the user {self.user.name} was changed while logging in")

    def _is_revoked(self) -> bool:
        return self._credentials is not None and not self._credentials.users.is_current(self.user)

    def _produce(self, version: int, head: bytes, request: bytes, at: int) -> None:
        run, produces = read_run(version, request, at), self._broker.produces
        room = _REQUESTS_MAX - self._unanswered
        if run is None or (place := produces.admit(self.user, run, self._buffer, room)) is None:
            # The request does not qualify for the fast path below. ``_produce_many`` handles any Produce request,
            # and also reports why a batch is rejected.
            self._produce_many(version, head, request, at)
            return
        slot, (shard, partition) = self._slot(len(run.requests)), place

        def answer(outcome: Outcome = UNKNOWN) -> None:
            self._send(slot, run.encode_responses(outcome, partition.start))

        slot.deadline, slot.late = time.monotonic() + produces.timeout_s(run.timeout_ms), answer
        shard.ready_loop.propose(produces.in_sequence(partition, run.first, run.command()), answer)

    def _produce_many(self, version: int, head: bytes, request: bytes, at: int) -> None:
        produce, produces = produce_fetch.read_produce(request, at, version), self._broker.produces
        if produce.acks == 0:
            self._proposing, _ = produces.produce(self.user, produce, self._close_on_error)
            return
        slot = self._slot()
        slot.deadline = time.monotonic() + produces.timeout_s(produce.timeout_ms)

        def done(results: list[produce_fetch.Produced]) -> None:
            self.fill(slot, head + produce_fetch.encode_produce(version, results))

        self._proposing, slot.late = produces.produce(self.user, produce, done)

    def _close_on_error(self, results: list[produce_fetch.Produced]) -> None:
        """Close the connection on any error. With acks=0, no response can make the producer look up the leader."""
        if any(result.error for result in results):
            log.info("closing a client's connection: a Produce request with acks=0 failed")
            self.close()

    def _begin(self, answer: Callable[[], Awaitable[bytes]], head: bytes, header: bytes) -> None:
        """Handle a request in a new task.

        Args:
            head: The response's header, which is its correlation id.
            header: The request's header, which contains the client id.
        """

        async def run() -> None:
            CALLER.set(
                Caller(header[_HEADER.size :].decode(errors="replace"), self.host, self.user, self.origin)
            )
            try:
                self.fill(slot, head + await answer())
            except ProtocolError as error:
                log.info("closing a client's connection: protocol error: %s", error)
                self.close()
            except MemoryError:
                self.out_of_memory()
            except Exception as error:  # noqa: BLE001 - the loop's handler decides whether the node stops
                self.close()
                loop.call_exception_handler({"message": "a request failed", "exception": error})

        slot = self._current = self._slot()
        loop = asyncio.get_running_loop()
        self._task = loop.create_task(run())

    def _slot(self, requests: int = 1) -> PendingResponse:
        slot = PendingResponse(requests)
        self._unanswered += requests
        self._slots.append(slot)
        return slot

    def fill(self, slot: PendingResponse, answer: bytes) -> None:
        """Store a slot's response, and send all responses that are ready at the front of the queue."""
        if slot is self._current:
            self._current = None
        self._send(slot, len(answer).to_bytes(4) + answer)

    def _send(self, slot: PendingResponse, answer: bytes) -> None:
        if slot.answer is not None:
            return
        slot.answer = answer
        # Drop the timeout callback. It refers to the slot, so every request would otherwise leave a reference
        # cycle.
        slot.late = None
        slots = self._slots
        if self._transport is None or slots[0] is not slot:
            return
        ready: list[bytes] = []
        while slots and (done := slots[0].answer) is not None:
            ready.append(done)
            self._unanswered -= slots.popleft().requests
        if len(answer) > _TINY_BYTES:
            self._backpressure.note_unread(self, self.unread + sum(map(len, ready)))
        if self._held:
            asyncio.get_running_loop().call_soon(self.look_again)
        self._server.write(self, ready)

    def write(self, answers: list[bytes]) -> None:
        """Write responses to the transport, and update the count of unread bytes."""
        transport = self._transport
        if transport is not None and not transport.is_closing():
            data = b"".join(answers)
            if self._credentials is None:
                transport.write(data)
            else:
                for at in range(0, len(data), _TLS_WRITE_BYTES):
                    transport.write(data[at : at + _TLS_WRITE_BYTES])
            if self.unread or transport.get_write_buffer_size() > SMALL_BYTES:
                self._backpressure.note_unread(self, transport.get_write_buffer_size())
            if self._retired and not self._slots:
                transport.close()

    def retire(self) -> None:
        """Close the connection as soon as all its pending requests have been answered."""
        self._retired = True
        self._server.write(self, [])

    def sweep(self, now: float) -> None:
        """Do the periodic checks of this connection.

        Close it if the login or the receipt of a request has taken too long, or if its user was revoked. Resume
        reading if backpressure allows that again, and answer the timed-out requests at the front of the queue.
        """
        if (now > self._login_until) if self._login else self._is_revoked():
            self.close()
        if self._held or self.unread:
            self.look_again()
        if self.arriving and now > self._arrives_until:
            log.info(
                "closing a client's connection: a request was not fully received within %d s", _ARRIVAL_S
            )
            self.close()
        while self._slots:
            slot = self._slots[0]
            if slot.deadline is None or slot.deadline > now or slot.late is None:
                return
            slot.late()

    def close(self) -> None:
        if self._transport is not None and not self._transport.is_closing():
            self._transport.close()

    def abort(self) -> None:
        """Close the connection, and discard its unread responses."""
        if self._transport is not None:
            log.warning("closing the connection of a client at %s to free memory", self.host)
            self._transport.abort()

    def out_of_memory(self) -> None:
        """Drop this client after a MemoryError, and keep the node running.

        If the node stopped instead, the client would retry its request and stop each new leader in turn.
        """
        self._buffer.clear()
        log.error("out of memory while handling a request")
        self.abort()


class KafkaServer:
    """A listener for Kafka clients."""

    def __init__(self, broker: KafkaBroker) -> None:
        self.broker = broker
        self.connections: set[ClientConnection] = set()
        self._server: Listener | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._out: dict[ClientConnection, list[bytes]] = {}

    def write(self, connection: ClientConnection, answers: list[bytes]) -> None:
        """Queue responses until the next iteration of the event loop, so that each client gets them in one write."""
        if not self._out:
            asyncio.get_running_loop().call_soon(self._flush)
        self._out.setdefault(connection, []).extend(answers)

    def _flush(self) -> None:
        out, self._out = self._out, {}
        for connection, answers in out.items():
            try:
                connection.write(answers)
            except MemoryError:
                connection.out_of_memory()

    async def start(self) -> None:
        """Start listening. Raises ConfigError."""
        credentials = self.broker.node.credentials
        context = (lambda: credentials.for_clients) if credentials else None
        self._server = await listen(self.broker.listen, lambda: ClientConnection(self), context)
        self.broker.transactions.listeners.append(self.connections)
        self._sweep()

    def _sweep(self) -> None:
        now = time.monotonic()
        for connection in list(self.connections):
            connection.sweep(now)
        self.broker.groups.tick()
        self.broker.transactions.tick()
        self._timer = asyncio.get_running_loop().call_later(_SWEEP_S, self._sweep)

    async def close(self) -> None:
        """Stop listening and close all connections."""
        if self._timer is not None:
            self._timer.cancel()
        if self._server is not None:
            self._server.close()
        for connection in list(self.connections):
            connection.close()
