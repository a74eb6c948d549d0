"""A worker whose operations are transactions. BEGIN, each step and COMMIT take one round trip each.

    BEGIN ──▶ step 1 … step n ──▶ COMMIT ──▶ acknowledged
                   │                  └── connection lost: unknown
                   └── rejected (then ROLLBACK) or connection lost: definitely failed

The end of the reply to COMMIT is the acknowledgement. No server can commit before COMMIT is sent, so any earlier
error is a definite failure. After that, the rules in ``outcome.py`` decide whether an error is a definite failure
or leaves the outcome unknown. ``SqlWorker`` handles connections, scheduling and unsent operations.

A hot standby does not support serializable transactions (PostgreSQL manual, "Hot Standby: Caveats"). Read-only
clients, which may connect to any node, therefore use repeatable read instead. Each of their reads sees one
snapshot, which is the most that a standby can guarantee.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from psycopg import OperationalError, pq

from outlast._internal.base.units import parse_lsn
from outlast._internal.drill.workloads.base import Invocation, Txn
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.clients.outcome import error_text, outcome_of_error
from outlast._internal.postgres.clients.sql_client import ClientState, SqlClient
from outlast._internal.postgres.clients.sql_worker import SqlWorker
from outlast._internal.postgres.workloads.sql import TxnStep
from outlast._internal.results.history.op import NO_ROW, Outcome

CONFLICTS: Final = ("40001", "40P01")
"""Serialization failure and deadlock. These are normal results of isolation, so a client does not back off."""


_BEGIN_AT: Final = -1
_OK: Final = (int(pq.ExecStatus.COMMAND_OK), int(pq.ExecStatus.TUPLES_OK))


class _Open:
    """A transaction in progress.

    ``place`` is the index of the last step that was sent. It is -1 for BEGIN, and one past the last step for
    COMMIT.
    """

    __slots__ = ("answers", "identity", "lsn", "place", "refusal", "txn")

    def __init__(self, txn: Txn) -> None:
        self.txn = txn
        self.place = _BEGIN_AT
        self.answers: list[bytes | None] = []
        self.identity = b""
        self.lsn = 0
        self.refusal: str | None = None

    @property
    def committing(self) -> bool:
        return self.place >= len(self.txn.steps)

    def take(self, result: pq.abc.PGresult) -> bool:
        """Store a step's result. Return False if the step needed a row and returned none."""
        if result.ntuples == 0:
            self.answers.append(None)
            return not self.txn.steps[self.place].needed
        self.lsn = parse_lsn((result.get_value(0, 0) or b"0/0").decode())
        self.identity = result.get_value(0, 1) or b""
        self.answers.append(result.get_value(0, 2) if result.nfields > 2 else None)
        return True


class TransactionWorker(SqlWorker):
    """A ``SqlWorker`` whose clients run each operation as an explicit transaction. It raises the same errors."""

    def __init__(self, config: WorkerConfig) -> None:
        super().__init__(replace(config, prepared=False))
        level = config.level
        if config.reads_only and level == "serializable":
            level = "repeatable-read"
        mode = " READ ONLY" if config.reads_only else ""
        self._begin = TxnStep(f"BEGIN ISOLATION LEVEL {level.replace('-', ' ')}{mode}".encode(), ())
        self._open: dict[int, _Open] = {}

    def _invoke(self, index: int, call: Invocation, at_ns: int) -> None:
        assert call.txn is not None
        f = self._recorder.function(call.txn.f)
        self._recorder.invoke(index, f, call.value, at_ns, call.key)
        if call.txn.payload is not None:
            self._recorder.attach(index, call.txn.payload)

    def _send(self, client: SqlClient, at_ns: int) -> None:
        call = next(client.calls)
        self._invoke(client.index, call, at_ns)
        assert call.txn is not None
        self._open[client.index] = _Open(call.txn)
        client.state = ClientState.BUSY
        client.deadline_ns = at_ns + self._timeout_ns
        self._execute(client, self._begin)

    def _execute(self, client: SqlClient, step: TxnStep) -> None:
        assert client.pgconn is not None
        sql = self._adapted(step.sql.decode()) if self._config.refused or self._tables else step.sql
        try:
            client.pgconn.send_query_params(sql, list(step.params))
        except OperationalError as error:
            self._lose(client, str(error))

    def _on_answered(self, client: SqlClient, at_ns: int) -> None:
        result, client.rows, client.error = client.error or client.rows, None, None
        running = self._open[client.index]
        if result is None or running.refusal is not None:  # This is the reply to ROLLBACK, or an empty reply.
            self._end(client, at_ns, Outcome.FAIL, running.refusal or "the server returned an empty response")
        elif result.status not in _OK:
            client.error = result
            self._on_error(client, at_ns)
        elif not running.committing:
            if running.place == _BEGIN_AT or running.take(result):
                running.place += 1
                self._execute(client, _COMMIT if running.committing else running.txn.steps[running.place])
            else:
                self._roll_back(client, NO_ROW)
        elif result.command_status == b"COMMIT":
            self._acknowledge(client, running, at_ns)
        else:
            self._end(client, at_ns, Outcome.FAIL, "the server rolled back the transaction at COMMIT")

    def _acknowledge(self, client: SqlClient, running: _Open, at_ns: int) -> None:
        told = running.txn.told(running.answers)
        if isinstance(told, int):
            self._recorder.answer(client.index, told)
        elif told is not None:
            self._recorder.attach(client.index, told)
        served_by = (client.committed_locally, running.identity)
        tag = self._tags.get(served_by) or self._new_tag(served_by)
        self._recorder.complete(client.index, tag, running.lsn, at_ns)
        client.committed_locally = False
        client.failures = 0
        if self._sending and self._pause_ns:
            self._open.pop(client.index, None)
            client.rest(at_ns + self._pause_ns)
        else:
            self._on_idle(client)

    def _on_error(self, client: SqlClient, at_ns: int) -> None:
        """Handle an error from the server. Any error before COMMIT is a definite failure."""
        assert client.error is not None
        sqlstate, severity, text = error_text(client.error)
        running = self._open[client.index]
        if severity != "ERROR":
            self._lose(client, text)
        elif running.committing:
            client.error = None
            self._end(client, at_ns, outcome_of_error(sqlstate, severity), text)
        else:
            client.error = None
            self._roll_back(client, text)

    def _roll_back(self, client: SqlClient, refusal: str) -> None:
        self._open[client.index].refusal = refusal
        self._execute(client, _ROLLBACK)

    def _end(self, client: SqlClient, at_ns: int, outcome: Outcome, text: str) -> None:
        """Record an operation that was not acknowledged, on a connection that is still usable."""
        self._recorder.complete(client.index, self._recorder.tag(outcome, error=text), 0, at_ns)
        client.committed_locally = False
        if text.startswith("25006") and self._follows:
            client.give_up(at_ns, text)
        elif self._sending and self._config.rate_per_s is None and not text.startswith((*CONFLICTS, NO_ROW)):
            client.pause(at_ns)
        else:
            self._on_idle(client)

    def _outcome_of_loss(self, client: SqlClient) -> Outcome:
        return super()._outcome_of_loss(client) if self._open[client.index].committing else Outcome.FAIL

    def _on_idle(self, client: SqlClient) -> None:
        self._open.pop(client.index, None)
        super()._on_idle(client)


_COMMIT: Final = TxnStep(b"COMMIT", ())
_ROLLBACK: Final = TxnStep(b"ROLLBACK", ())
