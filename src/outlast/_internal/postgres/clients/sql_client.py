"""The connection state machine of one SQL client. The hot path of sending operations is in ``sql_worker``.

    WAITING ──▶ CONNECTING ──▶ PREPARING ──▶ IDLE ◀──▶ BUSY ──▶ PAUSED (refused) ──▶ IDLE
       ▲            │              │          │         │
       └────────────┴── failed ────┴── lost ──┴─────────┘

When a connection fails or is lost, the client tries the next host. After it has tried all hosts, it backs off.
A client uses non-blocking I/O: the worker's loop calls it when its socket is ready or its deadline has passed.
"""

from __future__ import annotations

import select
from collections.abc import Iterator
from contextlib import suppress
from enum import IntEnum
from random import Random
from typing import Final

from psycopg import OperationalError, pq

from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.workloads.base import Invocation
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.clients.endpoints import ServerEndpoints
from outlast._internal.postgres.clients.outcome import error_text, is_local_commit
from outlast._internal.results.history.op import NEVER

STATEMENT_NAME: Final = b"op"


class ClientState(IntEnum):
    """The state of a client's connection."""

    WAITING = 0
    CONNECTING = 1
    PREPARING = 2
    IDLE = 3
    BUSY = 4
    PAUSED = 5


class Sockets:
    """Polls the sockets of a worker's clients.

    Attributes:
        clients: The client that owns each file descriptor.
        alarm_ns: A lower bound on the earliest deadline of any client.
    """

    __slots__ = ("_epoll", "alarm_ns", "clients", "poll")

    def __init__(self) -> None:
        self._epoll = select.epoll()
        self.poll = self._epoll.poll
        self.clients: dict[int, SqlClient] = {}
        self.alarm_ns = 0

    def wake_by(self, deadline_ns: int) -> None:
        """Make the worker check the deadlines no later than ``deadline_ns``."""
        self.alarm_ns = min(self.alarm_ns, deadline_ns)

    def watch(self, fd: int, events: int, client: SqlClient) -> None:
        """Poll ``fd`` for ``events``, instead of any events that were registered before."""
        try:
            self._epoll.modify(fd, events)
        except FileNotFoundError:
            # The descriptor is new, or the kernel dropped it when libpq closed and reopened the socket.
            self._epoll.register(fd, events)
        self.clients[fd] = client

    def unwatch(self, fd: int) -> None:
        """Stop polling ``fd``, which may already be closed."""
        self.clients.pop(fd, None)
        with suppress(OSError):
            self._epoll.unregister(fd)

    def close(self) -> None:
        self._epoll.close()


class SqlClient:
    """A client with at most one connection and at most one operation in flight.

    Attributes:
        index: The client's number within its worker process, under which its operations are recorded.
        deadline_ns: When WAITING or PAUSED ends, or when CONNECTING, PREPARING or BUSY times out.
        failures: The number of backoffs since the last success. The client backs off after it has tried every host,
            and in ``pause``.
        rows: The rows that the current statement returned, if they have arrived.
        error: Any other result of that statement: an error, or the reply to a command such as BEGIN.
        committed_locally: Whether the server warned that the current operation committed locally but might not have
            been replicated.
        last_error: Why the client last lost its connection or failed to connect.
        refused: Whether the client is backing off after it failed to connect to every host.
        down_ns: When the client began to wait for a new connection after losing one, or 0 if it is not waiting. If
            the client lost the connection in the state PAUSED, this is the end of the pause. The next operation's
            latency is measured from no earlier than this time.
    """

    __slots__ = (
        "_config",
        "_endpoints",
        "_fd",
        "_rng",
        "_sockets",
        "_statement",
        "_tried",
        "_turn",
        "calls",
        "committed_locally",
        "deadline_ns",
        "down_ns",
        "error",
        "failures",
        "index",
        "last_error",
        "pgconn",
        "refused",
        "rows",
        "state",
    )

    def __init__(
        self,
        index: int,
        calls: Iterator[Invocation],
        endpoints: ServerEndpoints,
        config: WorkerConfig,
        statement: bytes,
        sockets: Sockets,
    ) -> None:
        self.index = index
        self.calls = calls
        self.state = ClientState.WAITING
        self.deadline_ns = self.down_ns = 0
        self.pgconn: pq.abc.PGconn | None = None
        self._fd = -1
        self.rows: pq.abc.PGresult | None = None
        self.error: pq.abc.PGresult | None = None
        self.committed_locally = False
        self.last_error = ""
        self.refused = False
        self._endpoints = endpoints
        self._config = config
        self._statement = statement
        self._sockets = sockets
        self._rng = Random(f"{config.seed}/{config.first_process + index}")
        self._turn = index  # Clients start at different hosts, so that all hosts are tried at once.
        self._tried = 0
        self.failures = 0

    def connect(self, now_ns: int) -> None:
        """Start connecting to the current host."""
        endpoint = self._endpoints.hosts[self._turn % len(self._endpoints.hosts)]
        self.state = ClientState.CONNECTING
        self.refused = False
        self._set_deadline(now_ns + (int(self._config.connect_timeout_s * NS_PER_S) or NEVER))
        try:
            self.pgconn = pq.PGconn.connect_start(endpoint.conninfo)
            self._watch(select.EPOLLOUT)
        except (OperationalError, OSError) as error:
            self.give_up(now_ns, str(error))
            return
        if self.pgconn.status == pq.ConnStatus.BAD:
            self.give_up(now_ns, self._message())

    def on_setup_event(self, now_ns: int) -> bool:
        """Continue connecting or preparing the statement. Return True once the client is idle."""
        if self.state == ClientState.CONNECTING:
            return self._go_on_connecting(now_ns)
        return self._go_on_preparing(now_ns)

    def _go_on_connecting(self, now_ns: int) -> bool:
        assert self.pgconn is not None
        status = self.pgconn.connect_poll()
        if status == pq.PollingStatus.OK:
            self._watch(select.EPOLLIN)
            self.pgconn.nonblocking = 1
            self.pgconn.notice_handler = self._on_notice
            if not self._config.prepared:
                return self._become_idle()
            self.state = ClientState.PREPARING
            try:
                self.pgconn.send_prepare(STATEMENT_NAME, self._statement)
            except OperationalError as error:
                self.give_up(now_ns, str(error))
            return False
        if status == pq.PollingStatus.FAILED:
            self.give_up(now_ns, self._message())
        else:
            self._watch(select.EPOLLIN if status == pq.PollingStatus.READING else select.EPOLLOUT)
        return False

    def _go_on_preparing(self, now_ns: int) -> bool:
        assert self.pgconn is not None
        try:
            self.pgconn.consume_input()
        except OperationalError as error:
            self.give_up(now_ns, str(error))
            return False
        while not self.pgconn.is_busy():
            result = self.pgconn.get_result()
            if result is None:
                return self._become_idle()
            if result.status != pq.ExecStatus.COMMAND_OK:
                self.give_up(now_ns, error_text(result)[2])
                return False
        return False

    def _become_idle(self) -> bool:
        self.state = ClientState.IDLE
        self.deadline_ns = NEVER
        self._tried = 0
        return True

    def give_up(self, now_ns: int, reason: str) -> None:
        """Close the connection and move on to the next host. Back off first if all hosts have been tried."""
        self.last_error = " ".join(reason.split())
        was_connecting = self.state in (ClientState.CONNECTING, ClientState.PREPARING)
        if not was_connecting and not self.down_ns:
            self.down_ns = max(now_ns + 1, self.deadline_ns if self.state == ClientState.PAUSED else 0)
        self.drop()
        self._turn += 1
        self._tried += 1
        pause_ns = 0
        if self._tried >= len(self._endpoints.hosts):
            self._tried = 0
            self.refused = was_connecting
            pause_ns = self._pause_ns()
        self._set_deadline(now_ns + pause_ns)

    def pause(self, now_ns: int) -> None:
        """Back off after the server rejected an operation, but keep the connection."""
        self.state = ClientState.PAUSED
        self._set_deadline(now_ns + self._pause_ns())

    def rest(self, until_ns: int) -> None:
        """Stay idle until ``until_ns``, for the workload's pause between operations."""
        self.state = ClientState.PAUSED
        self._set_deadline(until_ns)

    def _set_deadline(self, deadline_ns: int) -> None:
        self.deadline_ns = deadline_ns
        self._sockets.wake_by(deadline_ns)

    def _pause_ns(self) -> int:
        """Return the next backoff delay, which doubles with each failure up to a limit and has ±50% jitter."""
        length_s = min(self._config.retry_min_s * 2 ** min(self.failures, 30), self._config.retry_max_s)
        self.failures += 1
        return int(length_s * (0.5 + self._rng.random()) * NS_PER_S)

    def drop(self) -> None:
        """Close the connection, if there is one, and return to WAITING."""
        self._unwatch()
        if self.pgconn is not None:
            self.pgconn.notice_handler = None
            self.pgconn.finish()
            self.pgconn = None
        self.rows = self.error = None
        self.committed_locally = False
        self.state = ClientState.WAITING
        self.deadline_ns = 0

    def _on_notice(self, notice: pq.abc.PGresult) -> None:
        if self.state == ClientState.BUSY and is_local_commit(notice):
            self.committed_locally = True

    def _message(self) -> str:
        assert self.pgconn is not None
        return self.pgconn.get_error_message("utf-8") or "cannot connect"

    def _watch(self, events: int) -> None:
        """Wait for events of the connection's socket, which libpq may change while it connects."""
        assert self.pgconn is not None
        if self.pgconn.socket != self._fd:
            self._unwatch()
            self._fd = self.pgconn.socket
        self._sockets.watch(self._fd, events, self)

    def _unwatch(self) -> None:
        if self._fd >= 0:
            self._sockets.unwatch(self._fd)
            self._fd = -1
