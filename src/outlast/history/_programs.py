"""What a run recorded about a user's program, apart from its operations.

Each commit that was observed on the servers is stored as an operation whose function is
``commit_function(workload)`` and whose key is an index into ``ProgramRecord.tables`` and ``changes``.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from outlast.history._steady_state import SteadyState

OUTPUT_FILE: Final = "output.log"
COMMITS_SUFFIX: Final = "-commits"
UNCERTAIN: Final = "the commit was discarded, and may have been acknowledged"
"""The error text of a commit operation that was discarded but may have been acknowledged."""

HEADLINE: Final = "headline"
"""A key in the details of a finding's first evidence. Its value is the result, in one sentence about the program."""
PROGRAM_CAUSES: Final = (
    "program-slow-to-recover",
    "program-exited",
    "program-sql-check",
    "program-skips-standby",
    "program-waits-for-dead-host",
    "program-stays-on-read-only",
    "program-never-reconnected",
    "program-lost-listen",
    "program-lost-lock",
    "program-repeats-error",
    "program-retried-commit",
)
"""Causes that lie in the user's program. The program's checks set them, and the servers' logs cannot refine them."""


def commit_function(workload: str) -> str:
    """Return the function name of the operations that represent commits observed on the servers."""
    return workload + COMMITS_SUFFIX


@dataclass(frozen=True, slots=True)
class IdComparison:
    """The result of the ``stored_ids`` query. The counts are of distinct IDs.

    Attributes:
        error: Why the query failed, or "".
    """

    stored: int = 0
    acked: int = 0
    missing: int = 0
    duplicated: int = 0
    first_missing: tuple[str, ...] = ()
    first_duplicated: tuple[str, ...] = ()
    error: str = ""


@dataclass(frozen=True, slots=True)
class Invariant:
    """The result of one of a drill's invariants. ``holds`` is None if it could not be evaluated."""

    name: str
    holds: bool | None
    reason: str = ""


@dataclass(frozen=True, slots=True)
class ProgramRecord:
    """The record of one workload that ran a user's program.

    Attributes:
        is_measured: Whether its commits were read from the servers.
        has_connected: False if there is no evidence that it reached the database.
        reports_in_batches: Whether it reports its operations only once a second.
        tables: For each key, the tables that its transactions wrote. Several keys may have the same tables.
        changes: For each key, what they did, as "insert TABLE", "update TABLE" and "delete TABLE". It is empty in
            runs of earlier releases.
        unrecorded: The number of transactions that had finished but were not in the WAL when a server
            crashed.
        skips_standby: Whether its own sessions turned off the wait for a synchronous standby.
        gaps: Why commits may be missing from the history.
        unchecked: The writes that Outlast cannot observe with this method.
        writable_ns: The times of the connection probe's commits that survived.
        connection: What Outlast added to its connection settings.
        last_lines: The end of its output.
        steady_state: None on an attached cluster, and in runs of earlier releases.
        requests: The name of each HTTP request that Outlast kept sending to it.
        assistance: The help from Outlast that may have hidden a bug, in sentences.
    """

    workload: str
    is_measured: bool = False
    has_connected: bool = True
    reports_in_batches: bool = False
    tables: tuple[tuple[str, ...], ...] = ()
    changes: tuple[tuple[str, ...], ...] = ()
    unrecorded: int = 0
    skips_standby: bool = False
    gaps: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    writable_ns: tuple[int, ...] = ()
    ids: IdComparison | None = None
    invariants: tuple[Invariant, ...] = ()
    connection: str = ""
    last_lines: tuple[str, ...] = ()
    steady_state: SteadyState | None = None
    requests: tuple[str, ...] = ()
    assistance: str = ""
