"""The connection probe, which opens a new connection at regular intervals and commits one row on it.

It connects in the same way as the workload's clients, for example through the same proxy. It runs as a thread in one
of the workload's worker processes, because starting another interpreter would cost more CPU time than all of a
drill's probing.

Attempts overlap, so a connection that hangs never delays the discovery that connecting works again. After a commit,
the next attempt first uses the host that committed. If that fails, it tries the other hosts concurrently.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import select
import sys
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from psycopg import OperationalError, pq

from outlast._internal.base.clock import now_ns
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.clients.endpoints import endpoints
from outlast._internal.postgres.clients.login_errors import report_sqlstates, split_sqlstate
from outlast._internal.postgres.clients.outcome import error_text
from outlast._internal.results.history.connections import CONNECTIONS_FILE, AttemptOutcome, ConnectionAttempt
from outlast._internal.results.history.heartbeat import Heartbeat
from outlast._internal.results.history.op import NEVER
from outlast._internal.results.history.recorder import ERROR_CHARS_MAX

SETUP: Final = (
    "DROP TABLE IF EXISTS outlast_connections",
    "CREATE TABLE outlast_connections (id bigint PRIMARY KEY)",
)
_INSERT: Final = (
    b"INSERT INTO %s SELECT %d WHERE pg_try_advisory_xact_lock(1869968492, 1) "
    b"RETURNING current_setting('synchronous_commit')"
)
"""The statement that each connection attempt commits. It inserts a row only if it gets an advisory lock.

A backend that waits for a synchronous standby keeps waiting after its client has disconnected. That backend holds
the lock, so later attempts return at once instead of also waiting and using up the server's connection slots.

It returns the session's synchronous_commit, because a pooler can set a value that the server's settings do not show.
"""
_WITHOUT_TABLE: Final = b"SELECT txid_current()"
"""The statement that replaces the insert if the user's program has dropped the probe's table.

Without this fallback, the missing table would count as downtime. Like the insert, this statement succeeds only on a
primary.
"""
_UNUSABLE_TABLE: Final = "42"
"""The class of SQLSTATEs for missing objects and privileges."""

RETRY_NS: Final = NS_PER_S // 2
PATIENCE_NS: Final = 3 * RETRY_NS
LONGER_WAITS: Final = (16, 4, 1)
"""Multipliers for a connection attempt's timeout.

Attempts are counted from the last commit. Every 16th attempt waits 16 times as long as usual. The other attempts whose
number is a multiple of 4 wait 4 times as long. This lets a slow login succeed eventually, while at most 9 attempts are
open at a time.
"""
DRAIN_NS: Final = 3 * NS_PER_S
"""How long a failing probe keeps trying after the workload ends.

The workload's clients may have seen the recovery before the probe did. The extra time lets the probe see the recovery
too.
"""
_NO_ANSWER: Final = "no response"


@dataclass(slots=True, eq=False)
class _Session:
    host: bytes
    pgconn: pq.abc.PGconn
    events: int = select.POLLOUT
    statement: bytes = b""
    result: pq.abc.PGresult | None = None


@dataclass(slots=True, eq=False)
class _Attempt:
    start_ns: int
    deadline_ns: int
    untried: list[bytes]
    sessions: list[_Session] = field(default_factory=list)
    failures: dict[bytes, tuple[AttemptOutcome, str, str]] = field(default_factory=dict)
    """The outcome, the error and its SQLSTATE, by host."""


@contextlib.contextmanager
def probing_connections(config: WorkerConfig) -> Iterator[None]:
    """Run the probe during a ``with`` block, if this worker is configured to run it."""
    if not config.probe_dsns:
        yield
        return
    with (Path(config.ops_folder).parent / CONNECTIONS_FILE).open("a", buffering=1, encoding="utf-8") as file:
        probe = _Probe(config, lambda attempt: file.write(attempt.line()))
        thread = threading.Thread(target=probe.run, name="connection probe")
        thread.start()
        try:
            yield
        finally:
            probe.stop()
            thread.join()


def _connect_poll_without_gil() -> Callable[[Any], int]:
    """Return a function that calls PQconnectPoll without holding the GIL.

    psycopg's compiled wrapper keeps the GIL, so each SCRAM login would stall the workload.
    """
    try:
        poll = ctypes.CDLL(sys.modules[pq.PGconn.__module__].__file__).PQconnectPoll
    except OSError, AttributeError, KeyError:  # The pure Python wrapper releases the GIL.
        return pq.PGconn.connect_poll
    return lambda pgconn: int(poll(ctypes.c_void_p(pgconn.pgconn_ptr)))


class _Probe:
    def __init__(self, config: WorkerConfig, record: Callable[[ConnectionAttempt], object]) -> None:
        self._hosts = [
            host.conninfo for dsn in config.probe_dsns for host in endpoints(replace(config, dsn=dsn)).hosts
        ]
        """The connection string of each host. The host that committed most recently comes first."""
        self._record = record
        self._heartbeat = Heartbeat(config.ops_folder, "connection probe")
        self._connect_poll = _connect_poll_without_gil()
        self._period_ns = int(config.probe_period_s * NS_PER_S)
        self._login_ns = int(config.probe_timeout_s * NS_PER_S) or NEVER
        self._open: list[_Attempt] = []
        self._table = ".".join(filter(None, (config.schema, config.probe_table))).encode()
        self._has_table = True
        self._has_committed = False
        """Whether there was a commit since the newest attempt began."""
        self._number = -1
        self._due_ns = 0
        self._end_ns = NEVER
        self._stopped = threading.Event()

    def stop(self) -> None:
        self._end_ns = now_ns() + DRAIN_NS
        self._stopped.set()

    def run(self) -> None:
        try:
            with self._heartbeat.running():
                self._keep_connecting()
        except Exception as error:
            # Record the crash, or the run would seem to have had no failed connections.
            self._record(ConnectionAttempt(now_ns(), now_ns(), "probe-failed", repr(error)))
            raise

    def _keep_connecting(self) -> None:
        while now_ns() < self._end_ns:
            self._heartbeat.beat(max(self._due_ns, now_ns()) + RETRY_NS)
            if self._has_committed and self._stopped.wait((self._due_ns - now_ns()) / NS_PER_S):
                break
            if now_ns() >= self._due_ns:
                self._begin()
            self._serve()
        for attempt in list(self._open):
            self._fail(attempt)

    def _begin(self) -> None:
        now = now_ns()
        for overdue in [attempt for attempt in self._open if attempt.deadline_ns <= now]:
            self._fail(overdue)
        self._number = 0 if self._has_committed else self._number + 1
        factor = next(n for n in LONGER_WAITS if self._number % n == 0)
        count = 1 if self._has_committed else len(self._hosts)
        attempt = _Attempt(now, now + factor * PATIENCE_NS, self._hosts[count:])
        self._open.append(attempt)
        self._has_committed, self._due_ns = False, now + RETRY_NS
        self._connect(attempt, self._hosts[:count])

    def _connect(self, attempt: _Attempt, hosts: list[bytes]) -> None:
        sessions = [_Session(host, pq.PGconn.connect_start(host)) for host in hosts]
        attempt.sessions += sessions
        for session in sessions:
            report_sqlstates(session.pgconn)
            if session.pgconn.status == pq.ConnStatus.BAD:
                self._close(attempt, session, "refused", session.pgconn.get_error_message("utf-8"))

    def _serve(self) -> None:
        """Wait until a socket is ready or the next attempt is due, and advance the sessions that are ready."""
        poller = select.poll()
        sessions = {
            session.pgconn.socket: (attempt, session)
            for attempt in self._open
            for session in attempt.sessions
        }
        for fd, (_, session) in sessions.items():
            poller.register(fd, session.events)
        for fd, _ in poller.poll(max(0, self._due_ns - now_ns()) / 1e6):
            attempt, session = sessions[fd]
            try:
                (self._read if session.statement else self._log_in)(attempt, session)
            except OperationalError as error:
                self._close(attempt, session, "refused", str(error))
            if self._has_committed:
                return

    def _log_in(self, attempt: _Attempt, session: _Session) -> None:
        status = self._connect_poll(session.pgconn)
        if status == pq.PollingStatus.FAILED:
            self._close(attempt, session, "refused", session.pgconn.get_error_message("utf-8"))
        elif now_ns() - attempt.start_ns > self._login_ns:
            self._close(
                attempt, session, "unanswered", f"no connection within {self._login_ns / NS_PER_S:g} s"
            )
        elif status == pq.PollingStatus.OK:
            self._send(session)
        else:
            session.events = select.POLLIN if status == pq.PollingStatus.READING else select.POLLOUT

    def _send(self, session: _Session) -> None:
        session.statement = _INSERT % (self._table, now_ns()) if self._has_table else _WITHOUT_TABLE
        session.events, session.result = select.POLLIN, None
        session.pgconn.send_query(session.statement)

    def _read(self, attempt: _Attempt, session: _Session) -> None:
        session.pgconn.consume_input()
        while not session.pgconn.is_busy():
            if (result := session.pgconn.get_result()) is None:
                self._on_answer(attempt, session)
                return
            session.result = result

    def _on_answer(self, attempt: _Attempt, session: _Session) -> None:
        result = session.result
        if result is None:
            self._close(attempt, session, "refused", "the server returned an empty response")
        elif result.status == pq.ExecStatus.FATAL_ERROR:
            sqlstate, _, text = error_text(result)
            if sqlstate.startswith(_UNUSABLE_TABLE) and session.statement != _WITHOUT_TABLE:
                self._has_table = False
                self._send(session)
            else:
                self._close(attempt, session, "refused", text, sqlstate)
        elif result.command_tuples:
            setting = (
                result.get_value(0, 0) if result.ntuples and session.statement != _WITHOUT_TABLE else None
            )
            self._commit(attempt, session.host, (setting or b"").decode())
        else:
            self._close(attempt, session, "unanswered", "an earlier commit was still waiting")

    def _commit(self, attempt: _Attempt, host: bytes, synchronous_commit: str) -> None:
        now = now_ns()
        for other in list(self._open):
            (self._fail if other.start_ns < attempt.start_ns else self._drop)(other)
        self._record(
            ConnectionAttempt(attempt.start_ns, now, "committed", synchronous_commit=synchronous_commit)
        )
        self._hosts.sort(key=lambda other: other != host)
        self._has_committed, self._due_ns = True, now + self._period_ns

    def _close(
        self, attempt: _Attempt, session: _Session, outcome: AttemptOutcome, error: str, sqlstate: str = ""
    ) -> None:
        if not sqlstate:
            error, sqlstate = split_sqlstate(error)
        session.pgconn.finish()
        attempt.sessions.remove(session)
        # libpq has no error code for a TCP timeout, so match the text. If the text does not match, the outcome stays
        # "refused". That is harmless, because "refused" and "unanswered" both count as downtime.
        if os.strerror(errno.ETIMEDOUT) in error:
            outcome = "unanswered"
        attempt.failures[session.host] = outcome, " ".join(error.split())[:ERROR_CHARS_MAX], sqlstate
        if attempt.untried:
            hosts, attempt.untried = attempt.untried, []
            self._connect(attempt, hosts)
        elif not attempt.sessions:
            self._fail(attempt)

    def _fail(self, attempt: _Attempt) -> None:
        """Record the attempt with the error from the last known primary.

        The other hosts usually report only that they are standbys.
        """
        outcome, error, sqlstate = attempt.failures.get(self._hosts[0], ("unanswered", _NO_ANSWER, ""))
        self._record(ConnectionAttempt(attempt.start_ns, now_ns(), outcome, error, sqlstate))
        self._drop(attempt)

    def _drop(self, attempt: _Attempt) -> None:
        for session in attempt.sessions:
            session.pgconn.finish()
        self._open.remove(attempt)
