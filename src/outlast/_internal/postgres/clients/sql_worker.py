"""The workload's fast path: many clients on non-blocking libpq in one epoll loop, without threads or asyncio.

An operation is acknowledged by the *end* of the reply (ReadyForQuery), not by its rows. In the extended query
protocol, a server outside a transaction block sends the rows and "INSERT 0 1" before it commits. The commit,
and the wait for a synchronous standby, happen at Sync. So if the rows are followed by an error, the operation
may have been rolled back (see ``outcome``). If they are followed by a lost connection, its outcome is unknown.
If they are followed by a warning from the synchronous wait, it is committed only locally.

In an open loop, operation k is due at start + k / rate, regardless of earlier operations, and goes to any idle
client. If no client can send it within ``late_max_s``, it is recorded as failed ("not sent") at its due time.
An outage therefore counts in full against availability, and is not followed by a burst. An operation's latency
is measured from when it is sent, plus any time that it waited for its client to reconnect.

In a closed loop, each client sends its next operation when the previous one has ended. Each failed round of
connection attempts is recorded as one failed operation.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator, Mapping
from pathlib import Path
from random import Random
from typing import Any, Final, Protocol, cast, runtime_checkable

from psycopg import OperationalError, pq

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import Invocation, Options, Workload
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.clients.connection_probe import probing_connections
from outlast._internal.postgres.clients.endpoints import endpoints
from outlast._internal.postgres.clients.outcome import READ_ONLY, error_text, outcome_of_error
from outlast._internal.postgres.clients.sql_client import STATEMENT_NAME, ClientState, Sockets, SqlClient
from outlast._internal.postgres.servers.restricted_functions import without
from outlast._internal.postgres.workloads.sql import Paced, SendsSql
from outlast._internal.results.history.heartbeat import Heartbeat
from outlast._internal.results.history.op import NEVER, Outcome
from outlast._internal.results.history.recorder import Recorder

TICK_NS: Final = 10_000_000
"""The minimum interval between checks of the deadlines, and so the resolution of timeouts and pauses."""

SLEEP_MAX_NS: Final = 100_000_000
"""The longest time that the loop sleeps.

A signal does not end the sleep, because Python resumes it after the handler has run. This limit therefore bounds
how long the loop takes to notice a call of ``stop``.
"""

_TIMELINE_DIGITS: Final = 8
_BINARY: Final = 1
_EVENTS_MAX: Final = 64
# These aliases keep lookups out of the hot loop. Looking up an enum member or a class method is slow: about half the
# cost of a system call.
_from_bytes: Final = int.from_bytes
_TUPLES_OK: Final = int(pq.ExecStatus.TUPLES_OK)
_IDLE, _BUSY, _PAUSED, _WAITING = ClientState.IDLE, ClientState.BUSY, ClientState.PAUSED, ClientState.WAITING


@runtime_checkable
class _AdaptsStatement(Protocol):
    """A workload whose statement depends on its parameters."""

    def statement_with(self, params: Mapping[str, Any]) -> str: ...


class SqlWorker:
    """Runs the clients of one worker configuration. Raises ConfigError or HistoryError if it cannot start."""

    needs_gc = False
    """The garbage collector stays off: the loop creates no reference cycles, and a collection would add latency."""

    def __init__(self, config: WorkerConfig) -> None:
        if config.workload not in WORKLOADS:
            raise ConfigError(f"unknown workload {config.workload}", key="workload")
        targets = endpoints(config)
        workload = WORKLOADS[config.workload]
        self._config = config
        self._follows = targets.follows
        statement = cast("SendsSql", workload).statement
        if isinstance(workload, _AdaptsStatement):
            statement = workload.statement_with(config.params)
        self._tables = cast("SendsSql", workload).tables if config.schema else ()
        self._statement = self._adapted(statement)
        self._paced = workload if isinstance(workload, Paced) else None
        self._pause_ns = int(config.pause_s * NS_PER_S)
        self._timeout_ns = int(config.query_timeout_s * NS_PER_S) or NEVER
        self._prepared = config.prepared
        self._formats: list[int] = []
        self._sockets = Sockets()
        self._recorder = Recorder(
            Path(config.ops_folder) / config.name,
            clients=config.processes,
            first_process=config.first_process,
        )
        self._heartbeat = Heartbeat(config.ops_folder, f"load worker {config.name}")
        self._f = self._recorder.function(workload.name)
        self._tags: dict[tuple[bool, bytes], int] = {}
        *streams, self._unsent = (self._calls(workload, i) for i in range(config.processes))
        self._clients = [
            SqlClient(i, calls, targets, config, self._statement, self._sockets)
            for i, calls in enumerate(streams)
        ]
        self._idle: deque[SqlClient] = deque()
        self._sending = False
        self._back_to_back = False  # Whether each reply is immediately followed by the next operation.
        self._stop_ns = config.stop_ns or NEVER
        self._tick_ns = 0  # the deadlines are not checked again before this
        self._due_count = 0
        self._is_behind = False  # Whether an operation is due and no client was free to send it.
        self._is_cut_off = False  # Whether, in addition, no client had an operation in flight.

    def _calls(self, workload: Workload, index: int) -> Iterator[Invocation]:
        process = self._config.first_process + index
        config = self._config
        options = Options(
            config.reads_only, config.params, config.epoch_ns, config.first_process, config.clients
        )
        return workload.generator(process, Random(f"{config.seed}/{process}"), options)

    def stop(self) -> None:
        """Stop sending. ``run`` then waits up to ``drain_s`` for the operations in flight."""
        self._stop_ns = min(self._stop_ns, now_ns())
        self._back_to_back = False

    def run(self) -> None:
        """Run until ``stop`` or the stop time. Every operation that was sent is recorded, even if this process dies."""
        try:
            with probing_connections(self._config):
                with self._heartbeat.running():
                    self._load()
                self._drain()
        finally:
            self._recorder.close()

    def _load(self) -> None:
        config = self._config
        start_ns = config.start_ns or NEVER
        while (now := now_ns()) < self._stop_ns:
            self._heartbeat.beat(now)
            wake_ns = self._stop_ns
            if now >= self._next_check_ns():
                self._check_deadlines(now)
            if not self._sending:
                if self._idle and not config.start_ns:
                    start_ns = now
                if now >= start_ns:
                    self._start_sending()
                    continue
                wake_ns = min(wake_ns, start_ns)
            elif config.rate_per_s is not None:
                wake_ns = min(wake_ns, self._send_due(start_ns, now, config.rate_per_s))
            self._wait(min(wake_ns, self._next_check_ns()))
        if config.rate_per_s is not None:
            self._send_due(start_ns, self._stop_ns - 1, config.rate_per_s)
            self._record_unsent(start_ns, self._stop_ns, config.rate_per_s)
        self._sending = self._back_to_back = False

    def _start_sending(self) -> None:
        self._sending = True
        if self._config.rate_per_s is None:
            self._back_to_back = not self._pause_ns
            waiting, self._idle = self._idle, deque()
            for client in waiting:
                self._send_waiting(client, NEVER)

    def _drain(self) -> None:
        """Wait up to ``drain_s`` for the operations in flight, then close all connections."""
        until_ns = now_ns() + int(self._config.drain_s * NS_PER_S)
        while any(client.state is _BUSY for client in self._clients) and now_ns() < until_ns:
            self._check_deadlines(now_ns())
            self._wait(min(now_ns() + TICK_NS, until_ns))
        for client in self._clients:
            if client.state is _BUSY:
                self._complete_lost(client, "still in progress when the workload stopped")
            client.drop()
        self._sockets.close()

    def _wait(self, wake_ns: int) -> None:
        """Sleep until a socket is ready or wake_ns has come, and serve the sockets.

        If each client sends its next operation as soon as it gets a reply, the caller has nothing to schedule. This
        method then keeps serving the sockets for up to ``TICK_NS``, instead of returning after the first event.
        """
        poll, clients = self._sockets.poll, self._sockets.clients
        now = now_ns()
        wake_ns = min(wake_ns, now + (TICK_NS if self._back_to_back else SLEEP_MAX_NS))
        while True:
            for fd, _ in poll((wake_ns - now) / NS_PER_S if wake_ns > now else 0, _EVENTS_MAX):
                client = clients.get(fd)
                if client is None:
                    continue
                if client.state is _BUSY:
                    self._on_reply(client)
                elif client.state in (_IDLE, _PAUSED):
                    self._on_unasked(client)
                elif client.on_setup_event(now_ns()):
                    self._on_idle(client)
            if not self._back_to_back or (now := now_ns()) >= wake_ns:
                return

    def _next_check_ns(self) -> int:
        return max(self._tick_ns, self._sockets.alarm_ns)

    def _check_deadlines(self, now: int) -> None:
        self._tick_ns = now + TICK_NS
        # Check the deadlines again after one query timeout at the latest. No operation that is sent from now on can
        # time out sooner, so ``_send`` need not move the alarm.
        self._sockets.alarm_ns = now + self._timeout_ns
        for client in self._clients:
            if now < client.deadline_ns:
                self._sockets.wake_by(client.deadline_ns)
            elif client.state is _WAITING:
                if self._sending and self._config.rate_per_s is None and client.refused:
                    self._record_refused(client, now)
                client.connect(now)
            elif client.state is _PAUSED:
                self._on_idle(client)
            elif client.state is _BUSY:
                self._lose(client, f"no answer within {self._config.query_timeout_s:g} s")
            else:
                client.give_up(now, f"no connection within {self._config.connect_timeout_s:g} s")

    # The hot path of a closed loop: send an operation, handle its reply, and send the next.

    def _send(self, client: SqlClient, at_ns: int) -> None:
        value, params, key, _ = next(client.calls)
        self._recorder.invoke(client.index, self._f, value, at_ns, key)
        client.state = _BUSY
        client.deadline_ns = at_ns + self._timeout_ns
        pgconn = client.pgconn
        assert pgconn is not None
        if len(self._formats) != len(params):
            self._formats = [_BINARY] * len(params)
        try:
            # No explicit flush is needed. This is only a few hundred bytes with nothing else in flight, so
            # libpq's own flush sends all of it.
            if self._prepared:
                pgconn.send_query_prepared(STATEMENT_NAME, params, self._formats, _BINARY)
            else:
                pgconn.send_query_params(self._statement, params, None, self._formats, _BINARY)
        except OperationalError as error:
            self._lose(client, str(error))

    def _on_reply(self, client: SqlClient) -> None:
        pgconn = client.pgconn
        assert pgconn is not None
        try:
            pgconn.consume_input()
        except OperationalError as error:
            self._lose(client, str(error))
            return
        while not pgconn.is_busy():
            result = pgconn.get_result()
            if result is None:  # ReadyForQuery: only now is the commit acknowledged
                self._on_answered(client, now_ns())
                return
            if result.status == _TUPLES_OK:
                client.rows = result
            else:
                client.error = result

    def _on_answered(self, client: SqlClient, at_ns: int) -> None:
        rows = client.rows
        if client.error is not None or rows is None:
            self._on_error(client, at_ns)
            return
        served_by = (client.committed_locally, rows.get_value(0, 1) or b"")
        tag = self._tags.get(served_by) or self._new_tag(served_by)
        lsn = _from_bytes(rows.get_value(0, 0) or b"")
        self._recorder.complete(client.index, tag, lsn, at_ns)
        client.rows = None
        client.committed_locally = False
        client.failures = 0
        if self._back_to_back:
            self._send(client, at_ns + 1)  # Consecutive operations of a process must not share a timestamp.
        elif self._sending and self._pause_ns:
            client.rest(at_ns + self._pause_ns)
        else:
            self._on_idle(client)

    def _adapted(self, statement: str) -> bytes:
        """Return a statement with schema-qualified table names, and without the functions that the server forbids."""
        for table in self._tables:
            statement = re.sub(rf"\b{table}\b", f"{self._config.schema}.{table}", statement)
        return without(statement, self._config.refused).encode()

    def _new_tag(self, served_by: tuple[bool, bytes]) -> int:
        committed_locally, identity = served_by
        node = identity[_TIMELINE_DIGITS:].decode(errors="replace")
        self._tags[served_by] = tag = self._recorder.tag(
            Outcome.LOCAL if committed_locally else Outcome.OK,
            self._config.node_name(node),
            int(identity[:_TIMELINE_DIGITS] or b"0", 16),
        )
        return tag

    def _on_idle(self, client: SqlClient) -> None:
        client.state = _IDLE
        client.deadline_ns = NEVER
        if self._sending and self._config.rate_per_s is None:
            self._send_waiting(client, 0 if self._pause_ns else NEVER)
        else:
            self._idle.append(client)

    # Error handling

    def _on_error(self, client: SqlClient, at_ns: int) -> None:
        """Record an operation that the server answered with an error. The connection may still be usable."""
        if client.error is None:
            self._lose(client, "the query returned no rows")
            return
        sqlstate, severity, text = error_text(client.error)
        outcome = outcome_of_error(sqlstate, severity)
        self._recorder.complete(client.index, self._recorder.tag(outcome, error=text), 0, at_ns)
        client.rows = client.error = None
        client.committed_locally = False
        if severity != "ERROR" or (sqlstate == READ_ONLY and self._follows):
            client.give_up(at_ns, text)
        elif self._sending and self._config.rate_per_s is None:
            client.pause(at_ns)
        else:
            self._on_idle(client)

    def _lose(self, client: SqlClient, reason: str) -> None:
        """Record an operation whose connection was lost or timed out, and move on to the next host."""
        reason = self._complete_lost(client, reason)
        client.give_up(now_ns(), reason)

    def _complete_lost(self, client: SqlClient, reason: str) -> str:
        reason = error_text(client.error)[2] if client.error is not None else " ".join(reason.split())
        outcome = self._outcome_of_loss(client)
        self._recorder.complete(client.index, self._recorder.tag(outcome, error=reason), 0, now_ns())
        return reason

    def _outcome_of_loss(self, client: SqlClient) -> Outcome:
        """Return the outcome of an operation whose reply never completed."""
        return Outcome.LOCAL if client.committed_locally else Outcome.INFO

    def _on_unasked(self, client: SqlClient) -> None:
        """Handle a message that arrives with no operation in flight. Usually, the server is shutting down."""
        assert client.pgconn is not None
        try:
            client.pgconn.consume_input()
            client.pgconn.is_busy()  # This parses the input.
            if client.pgconn.status == pq.ConnStatus.OK:
                return
            reason = client.pgconn.get_error_message("utf-8")
        except OperationalError as error:
            reason = str(error)
        if client.state is _IDLE:
            self._idle.remove(client)
        client.give_up(now_ns(), reason)

    # Scheduling, and operations that were not sent

    def _invoke(self, index: int, call: Invocation, at_ns: int) -> None:
        self._recorder.invoke(index, self._f, call.value, at_ns, call.key)

    def _send_due(self, start_ns: int, now: int, rate_per_s: float) -> int:
        """Send the operations that are due, and return when to call this again if no client becomes idle first."""
        late_max_ns = int(self._config.late_max_s * NS_PER_S)
        while (due_ns := start_ns + self._due_ns(rate_per_s)) <= now:
            is_late = now - due_ns > late_max_ns
            if self._idle and not (is_late and self._is_cut_off):
                self._send_waiting(self._idle.popleft(), due_ns if self._is_behind else NEVER)
            elif is_late:
                self._record_not_sent(due_ns)
            else:
                self._is_behind = True
                self._is_cut_off = all(client.state is not _BUSY for client in self._clients)
                # Unsent operations are recorded at their due times, so an outage needs few wake-ups.
                return max(due_ns + late_max_ns + 1, now + (SLEEP_MAX_NS if self._is_cut_off else TICK_NS))
            self._due_count += 1
        self._is_behind = self._is_cut_off = False
        return due_ns

    def _send_waiting(self, client: SqlClient, due_ns: int) -> None:
        """Send an operation.

        If the client had to reconnect first, the recorded start is backdated to when the client began to wait for a
        connection, but to no earlier than ``due_ns``. The latency thus includes the wait for a connection, but not the
        worker's own scheduling delays.
        """
        now = now_ns()
        at_ns, client.down_ns = min(now, max(due_ns, client.down_ns or now)), 0
        self._send(client, at_ns)
        if client.state is _BUSY:
            client.deadline_ns = now + self._timeout_ns

    def _due_ns(self, rate_per_s: float) -> int:
        """Return when the next operation is due, in ns since the start."""
        if self._paced is None:
            return int(self._due_count * NS_PER_S / rate_per_s)
        stretched = self._paced.rate_per_s / rate_per_s
        return int(self._paced.due_s(self._due_count) * stretched * NS_PER_S)

    def _record_unsent(self, start_ns: int, until_ns: int, rate_per_s: float) -> None:
        """Record the operations that were due before the end and were still waiting for an idle client.

        They are recorded as failed. A workload with its own schedule (``Paced``) may send bursts, in which a short wait
        is normal. If such a workload still has a busy client, only operations that are more than ``late_max_s``
        overdue are recorded.
        """
        if self._paced is not None and any(client.state is _BUSY for client in self._clients):
            until_ns -= int(self._config.late_max_s * NS_PER_S)
        while (due_ns := start_ns + self._due_ns(rate_per_s)) < until_ns:
            self._record_not_sent(due_ns)
            self._due_count += 1

    def _record_not_sent(self, due_ns: int) -> None:
        busy = any(client.state is _BUSY for client in self._clients)
        reason = "every client is busy" if busy else self._clients[0].last_error or "no client is connected"
        index = self._config.clients
        self._invoke(index, next(self._unsent), due_ns)
        self._recorder.complete(
            index, self._recorder.tag(Outcome.FAIL, error=f"not sent: {reason}"), 0, due_ns + 1
        )

    def _record_refused(self, client: SqlClient, now: int) -> None:
        at_ns = min(now, client.down_ns) if self._pause_ns and client.down_ns else now
        client.down_ns = 0
        self._invoke(client.index, next(client.calls), at_ns)
        tag = self._recorder.tag(Outcome.FAIL, error=f"not sent: {client.last_error}")
        self._recorder.complete(client.index, tag, 0, now + 1)
