"""Classifies an operation's outcome from the server's response.

The classification is conservative: FAIL only if the operation definitely had no effect, and INFO whenever that
is uncertain. A wrong INFO only weakens a checker, whereas a wrong FAIL or OK makes its verdict wrong.
"""

from __future__ import annotations

from typing import Final

from psycopg import pq

from outlast._internal.results.history.op import Outcome

READ_ONLY: Final = "25006"
UNIQUE_VIOLATION: Final = "23505"
COMPLETION_UNKNOWN: Final = "40003"
QUERY_CANCELED: Final = "57014"

_ROLLED_BACK: Final = frozenset(
    {
        "0A",  # feature not supported
        "22",  # data exception
        "23",  # integrity constraint violation
        "25",  # invalid transaction state, among them 25006: the node is read-only
        "28",  # authorization
        "3D",  # no such database
        "3F",  # no such schema
        "40",  # serialization failure, deadlock
        "42",  # syntax, access rule, undefined table
        "53",  # out of disk, memory, connections
        "54",  # program limit exceeded
        "55",  # object not in prerequisite state, lock not available
    }
)

_SYNC_WAIT_FUNCTION: Final = b"SyncRepWaitForLSN"
_SYNC_WAIT_DETAIL: Final = b"already committed locally"


def outcome_of_error(sqlstate: str, severity: str) -> Outcome:
    """Return the outcome of an operation that the server answered with an error.

    ERROR means that the transaction was rolled back, because once the commit record is written, PostgreSQL can
    only succeed or PANIC (xact.c, CommitTransaction; RecordTransactionCommit is a critical section). These
    cases are INFO nevertheless:

    - FATAL and PANIC (57P01 admin_shutdown, 57P02 crash_shutdown, …). A backend may exit after it writes the commit
      record and before it replies.
    - Class 08 and any class that is not listed. The error may come from a pooler or proxy that does not know the
      outcome.
    - 23505 (unique violation). The value that the operation inserts is unique to it, so the operation has already
      been applied, for example because a load balancer sent the statement twice.
    - 40003 (statement completion unknown).

    57014 (query cancelled) is FAIL. A cancellation after the commit, during the wait for a synchronous standby,
    is reported as a success with a warning instead (see ``is_local_commit``).

    Args:
        sqlstate: The five-character error code.
        severity: The untranslated severity (``PG_DIAG_SEVERITY_NONLOCALIZED``).
    """
    if severity != "ERROR" or sqlstate in (UNIQUE_VIOLATION, COMPLETION_UNKNOWN):
        return Outcome.INFO
    if sqlstate == QUERY_CANCELED or sqlstate[:2] in _ROLLED_BACK:
        return Outcome.FAIL
    return Outcome.INFO


def is_local_commit(notice: pq.abc.PGresult) -> bool:
    """Return whether a notice reports a commit that is only local, because its wait for a standby was cancelled.

    PostgreSQL sends this warning in two cases (syncrep.c, SyncRepWaitForLSN). After a query cancellation
    (SQLSTATE 01000), it goes on to report success. After a termination (57P01, as a *warning*), it closes the
    connection. Either the source function or the detail text identifies the notice, because some servers
    translate the text and a proxy may drop the function name.
    """
    field = pq.DiagnosticField
    if notice.error_field(field.SOURCE_FUNCTION) == _SYNC_WAIT_FUNCTION:
        return True
    return _SYNC_WAIT_DETAIL in (notice.error_field(field.MESSAGE_DETAIL) or b"")


def error_text(result: pq.abc.PGresult) -> tuple[str, str, str]:
    """Return (sqlstate, severity, "sqlstate: message") of a server's error."""
    field = pq.DiagnosticField
    sqlstate = (result.error_field(field.SQLSTATE) or b"").decode()
    severity = (result.error_field(field.SEVERITY_NONLOCALIZED) or b"").decode()
    message = (result.error_field(field.MESSAGE_PRIMARY) or result.error_message or b"").decode(
        errors="replace"
    )
    return sqlstate, severity, f"{sqlstate or 'no SQLSTATE'}: {message.strip()}"
