"""What a run found out about a user's program, apart from its operations.

Each commit that the servers showed is an operation of ``commit_function``, whose key is an index into ``tables``.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

OUTPUT_FILE: Final = "output.log"
COMMITS_SUFFIX: Final = "-commits"
UNCERTAIN: Final = "the commit was discarded, and may have been acknowledged"
"""The error of such an operation."""

HEADLINE: Final = "headline"
"""In the details of a finding's first evidence: its result as one sentence about the program."""
PROGRAM_CAUSES: Final = (
    "program-slow-to-recover",
    "program-exited",
    "program-sql-check",
    "program-skips-standby",
)
"""Causes that lie in the program. Its checks name them, and the servers' logs cannot add to that."""


def commit_function(workload: str) -> str:
    """Return the function of the commits that the servers showed."""
    return workload + COMMITS_SUFFIX


@dataclass(frozen=True, slots=True)
class IdComparison:
    """The result of ``stored_ids``, in distinct IDs. error: why the query failed, or ""."""

    stored: int = 0
    acked: int = 0
    missing: int = 0
    duplicated: int = 0
    first_missing: tuple[str, ...] = ()
    first_duplicated: tuple[str, ...] = ()
    error: str = ""


@dataclass(frozen=True, slots=True)
class Invariant:
    """The result of one of a drill's invariants. holds: None if it could not be evaluated."""

    name: str
    holds: bool | None
    reason: str = ""


@dataclass(frozen=True, slots=True)
class ProgramRecord:
    """One workload that ran a program.

    Attributes:
        is_measured: Whether its commits were read from the servers.
        has_connected: False if nothing shows that it reached the database.
        reports_in_batches: Whether it reports its operations only once a second.
        tables: Each combination of tables that one of its transactions wrote.
        unrecorded: Transactions that had finished, but were not in the WAL when a server crashed.
        skips_standby: Whether its own sessions turned off the wait for a synchronous standby.
        gaps: Why commits may be missing from the history.
        unchecked: The writes that the method cannot see.
        writable_ns: The times of the connection probe's commits that survived.
        connection: What Outlast added to its connection settings.
        last_lines: The end of its output.
    """

    workload: str
    is_measured: bool = False
    has_connected: bool = True
    reports_in_batches: bool = False
    tables: tuple[tuple[str, ...], ...] = ()
    unrecorded: int = 0
    skips_standby: bool = False
    gaps: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    writable_ns: tuple[int, ...] = ()
    ids: IdComparison | None = None
    invariants: tuple[Invariant, ...] = ()
    connection: str = ""
    last_lines: tuple[str, ...] = ()
