"""Logs in to a server without blocking, and avoids repeated logins to a standby that has just been rejected.

While there is no primary, clients with a list of hosts log in to every standby several times a second, only for libpq
to reject it. Each login forks a backend, which costs far more than a query. After such a rejection, one session to that
standby therefore stays open, and each further attempt first asks it whether the server is still in recovery. If so, the
attempt fails with the same error. Otherwise it logs in as usual. The attempts keep their times, and every successful
one is a new login.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final

from psycopg import OperationalError, pq

from outlast._internal.base.clock import now_ns
from outlast._internal.base.units import NS_PER_S
from outlast._internal.postgres.clients.endpoints import ServerEndpoint
from outlast._internal.postgres.clients.login_errors import report_sqlstates

SESSION_NS: Final = 5 * NS_PER_S
"""How long a session is kept. The next login then shows whether the standby has begun to hang or to refuse logins."""
QUICK_LOGIN_NS: Final = NS_PER_S // 4
"""The longest login that a query may replace. A slower one delays a real client, so it is part of the downtime."""
_REJECTIONS: Final = ("session is read-only", "server is in hot standby mode")
"""libpq's errors for a server that does not match ``target_session_attrs``. They have no SQLSTATE."""
_IS_STANDBY: Final = b"SELECT pg_is_in_recovery()"


@dataclass(slots=True)
class _Standby:
    """A server that libpq has rejected.

    Attributes:
        error: The message of that rejection.
        session: An idle session on the server, which may be used until ``until_ns``.
    """

    error: str
    session: pq.abc.PGconn | None = None
    until_ns: int = 0


class RejectedStandbys:
    """The standbys that one thread's logins have met since it last reached the primary."""

    def __init__(self) -> None:
        self._standbys: dict[ServerEndpoint, _Standby] = {}

    def take(self, endpoint: ServerEndpoint) -> _Standby | None:
        """Remove and return what is known of a server. An attempt that hangs or fails never puts it back."""
        standby = self._standbys.pop(endpoint, None)
        if standby is not None and now_ns() > standby.until_ns:
            _end_session(standby)
        return standby

    def put(self, endpoint: ServerEndpoint, standby: _Standby) -> None:
        """Remember a standby. If two attempts overlapped, only the first one's session is kept."""
        known = self._standbys.setdefault(endpoint, standby)
        if known.session is None:
            self._standbys[endpoint] = standby
        elif known is not standby:
            _end_session(standby)

    def clear(self) -> None:
        """Forget all standbys, and close their sessions."""
        while self._standbys:
            _end_session(self._standbys.popitem()[1])


def _end_session(standby: _Standby) -> None:
    if standby.session is not None:
        standby.session.finish()
        standby.session = None


class _Step(Enum):
    LOGGING_IN = auto()
    OPENING_SESSION = auto()
    SENDING_QUERY = auto()
    READING_ANSWER = auto()


class Login:
    """One attempt to connect to a server. Call ``poll`` once the socket is writable, and then as it directs.

    Args:
        connect_poll: The function that calls PQconnectPoll.
        shows_sqlstates: Whether error messages include the SQLSTATE.

    Attributes:
        pgconn: The connection to wait on, which ``poll`` may replace.
    """

    def __init__(
        self,
        endpoint: ServerEndpoint,
        standbys: RejectedStandbys,
        connect_poll: Callable[[Any], int] = pq.PGconn.connect_poll,
        *,
        shows_sqlstates: bool = False,
    ) -> None:
        self._endpoint = endpoint
        self._standbys = standbys
        self._connect_poll = connect_poll
        self._shows_sqlstates = shows_sqlstates
        self._standby = standbys.take(endpoint) or _Standby("")
        self._start_ns = now_ns()
        self._is_in_recovery = False
        self._is_rejected = False
        if self._standby.session is not None:
            self.pgconn, self._step = self._standby.session, _Step.SENDING_QUERY
        elif self._standby.error:
            self.pgconn, self._step = self._connect(endpoint.standby_conninfo), _Step.OPENING_SESSION
        else:
            self.pgconn, self._step = self._connect(endpoint.conninfo), _Step.LOGGING_IN

    @property
    def error(self) -> str:
        """Why the attempt has failed."""
        return self._standby.error if self._is_rejected else self.pgconn.get_error_message("utf-8")

    def poll(self) -> int:
        """Advance the attempt, and return a ``pq.PollingStatus``."""
        if self._step is _Step.LOGGING_IN:
            return self._go_on_logging_in()
        if self._step is _Step.OPENING_SESSION:
            status = self._connect_poll(self.pgconn)
            if status != pq.PollingStatus.OK:
                return status
            self._standby.session, self._standby.until_ns = self.pgconn, now_ns() + SESSION_NS
            self._step = _Step.SENDING_QUERY
        try:
            return self._go_on_asking()
        except OperationalError:  # the server may have restarted
            return self._start_logging_in()

    def finish(self) -> None:
        """Close the connection, or keep it for the next attempt if it has shown that the server is still a standby."""
        if self._is_rejected and self._standby.session is not None and self._is_quick():
            self._standbys.put(self._endpoint, self._standby)
        else:
            self.pgconn.finish()

    def _connect(self, conninfo: bytes) -> pq.abc.PGconn:
        pgconn = pq.PGconn.connect_start(conninfo)
        if self._shows_sqlstates:
            report_sqlstates(pgconn)
        return pgconn

    def _go_on_logging_in(self) -> int:
        status = self._connect_poll(self.pgconn)
        if status == pq.PollingStatus.FAILED and self._endpoint.standby_conninfo and self._is_quick():
            error = self.error
            if error.rstrip().endswith(_REJECTIONS):
                self._standbys.put(self._endpoint, _Standby(error))
        return status

    def _go_on_asking(self) -> int:
        if self._step is _Step.SENDING_QUERY:
            self.pgconn.send_query(_IS_STANDBY)
            self._step = _Step.READING_ANSWER
            return pq.PollingStatus.READING
        self.pgconn.consume_input()
        while not self.pgconn.is_busy():
            result = self.pgconn.get_result()
            if result is not None:
                has_row = result.status == pq.ExecStatus.TUPLES_OK
                self._is_in_recovery = has_row and result.get_value(0, 0) == b"t"
            elif self._is_in_recovery:
                self._is_rejected = True
                return pq.PollingStatus.FAILED
            else:
                return self._start_logging_in()
        return pq.PollingStatus.READING

    def _start_logging_in(self) -> int:
        _end_session(self._standby)
        self.pgconn, self._step = self._connect(self._endpoint.conninfo), _Step.LOGGING_IN
        if self.pgconn.status == pq.ConnStatus.BAD:
            return pq.PollingStatus.FAILED
        return pq.PollingStatus.WRITING

    def _is_quick(self) -> bool:
        return now_ns() - self._start_ns <= QUICK_LOGIN_NS
