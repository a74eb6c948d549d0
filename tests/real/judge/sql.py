"""A PostgreSQL client whose timeouts drop the connection.

A driver would cancel the query instead, and PostgreSQL acknowledges a commit whose wait for a standby is cancelled.
"""

from __future__ import annotations

import select
import time
from contextlib import closing

from psycopg import OperationalError, pq

from judge.site import Site

CONNECT_TIMEOUT_S = 2
QUERY_TIMEOUT_S = 5


class QueryFailed(Exception):
    """A connection or a query failed, or timed out."""


class Session:
    """A connection from the administrator's machine. Its connection string must give one address, and no name."""

    def __init__(self, site: Site, dsn: str) -> None:
        with site.network():
            self._connection = pq.PGconn.connect_start(dsn.encode())
            try:
                self._finish_connecting()
            except (QueryFailed, OperationalError) as error:
                self.close()
                raise QueryFailed(str(error)) from None

    def _finish_connecting(self) -> None:
        deadline = time.monotonic() + CONNECT_TIMEOUT_S
        state = pq.PollingStatus.WRITING
        while state != pq.PollingStatus.OK:
            if state == pq.PollingStatus.FAILED:
                raise QueryFailed(self._connection.get_error_message())
            self._wait(select.POLLIN if state == pq.PollingStatus.READING else select.POLLOUT, deadline)
            state = self._connection.connect_poll()

    def _wait(self, event: int, deadline: float) -> None:
        poll = select.poll()
        poll.register(self._connection.socket, event)
        if not poll.poll(max(0, deadline - time.monotonic()) * 1000):
            raise QueryFailed("the server did not answer in time")

    def query(self, statement: str) -> list[str]:
        """Run one statement, and return the first column of its result."""
        deadline = time.monotonic() + QUERY_TIMEOUT_S
        results = []
        try:
            self._connection.send_query(statement.encode())
            while (result := self._next_result(deadline)) is not None:
                results.append(result)
        except OperationalError as error:
            raise QueryFailed(str(error)) from None
        for result in results:
            if result.status not in (pq.ExecStatus.COMMAND_OK, pq.ExecStatus.TUPLES_OK):
                raise QueryFailed(result.get_error_message())
        return [(results[0].get_value(row, 0) or b"").decode() for row in range(results[0].ntuples)]

    def _next_result(self, deadline: float) -> pq.abc.PGresult | None:
        while self._connection.is_busy():
            self._wait(select.POLLIN, deadline)
            self._connection.consume_input()
        return self._connection.get_result()

    def close(self) -> None:
        self._connection.finish()


def query(site: Site, dsn: str, statement: str) -> list[str]:
    with closing(Session(site, dsn)) as session:
        return session.query(statement)
