"""Reads the PostgreSQL logs to find errors that the user's program gets only after a fault.

A process whose queries all fail keeps sending queries, so its connection looks busy. The errors in the logs show
that the process does no useful work.
"""

from __future__ import annotations

import contextlib
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.history.steady_state import ErrorSeries

_READ_BYTES: Final = 256 << 10
"""The most bytes that are read from a log at once.

Only the newest bytes are read, because a flood of errors is repetitive.
"""
_MESSAGE_CHARS: Final = 200
_LEEWAY_NS: Final = 2 * NS_PER_S
_ENTRY: Final = re.compile(r"\b(ERROR|STATEMENT|FATAL|WARNING|LOG|CONTEXT(?=:.* at RAISE)):  (.*(?:\n\t.*)*)")
"""Matches the log entries that are needed to pair an ERROR with the STATEMENT that follows it.

An ERROR counts only if the next match is its STATEMENT. The pattern also matches the CONTEXT line of a RAISE, which
comes between the two. Errors that the program's own SQL functions raise are therefore ignored.
"""
_VALUES: Final = re.compile(r'"[^"]*"|\d+')
_NOT_THE_PROGRAMS: Final = re.compile(
    r"outlast|pgautofailover|repmgr|pg_catalog\.pg_\w*(slot|wal|promote)|TIMELINE_HISTORY"
    r"|(START_REPLICATION|_REPLICATION_SLOT) (?!.* LOGICAL )"
)
"""Matches the statements of Outlast's probes, cluster managers and standbys, whose errors are ignored."""
_DUE_TO_LOAD: Final = re.compile(
    r"violates|deadlock detected|could not serialize|could not obtain lock|canceling |current transaction is aborted"
    r"|invalid input|out of range|division by zero|value too long"
)
"""Matches the errors that a correct program can get at any time, depending on its data and its timing."""


def errors_in(log: str) -> Iterator[str]:
    """Yield the message of each error in a PostgreSQL log that may show a broken part of the program."""
    for (level, message), (next_level, statement) in pairwise(_ENTRY.findall(log)):
        is_failed_statement = level == "ERROR" and next_level == "STATEMENT"
        if (
            is_failed_statement
            and not _NOT_THE_PROGRAMS.search(statement)
            and not _DUE_TO_LOAD.search(message)
        ):
            yield message.partition("\n")[0][:_MESSAGE_CHARS]


class ServerErrors:
    """The times at which each kind of error was logged. Quoted names and numbers do not change the kind."""

    def __init__(self) -> None:
        self._offsets: dict[Path, int] = {}
        self._seen: defaultdict[str, list[tuple[int, str, str]]] = defaultdict(list)
        """For each kind of error: the time, the node and the last such message of each ``read`` that found it."""

    def read(self, node: str, logs: Iterable[Path], at_ns: int) -> None:
        """Record the errors that a node has logged since the previous call."""
        messages = [message for log in logs for message in errors_in(self._new_text(log))]
        for kind, message in {_VALUES.sub("", message): message for message in messages}.items():
            self._seen[kind].append((at_ns, node, message))

    def _new_text(self, log: Path) -> str:
        with contextlib.suppress(OSError), log.open("rb") as file:
            size = log.stat().st_size
            start = self._offsets.get(log, size)
            self._offsets[log] = size
            file.seek(max(start if start <= size else 0, size - _READ_BYTES))
            return file.read(size - file.tell()).decode(errors="replace")
        return ""

    def new_series(self, since_ns: int, fault_ns: int, pause_ns: int) -> Iterator[ErrorSeries]:
        """Yield each series of errors since the fault at ``fault_ns``.

        A kind of error is skipped if it also occurred in normal operation, between ``since_ns`` and ``fault_ns``.

        Args:
            pause_ns: The longest normal pause in the program's activity. A gap well above this ends a series.
        """
        gap_ns = 3 * pause_ns // 2 + _LEEWAY_NS
        for seen in self._seen.values():
            if any(since_ns < at_ns < fault_ns for at_ns, _, _ in seen):
                continue
            runs: list[list[tuple[int, str, str]]] = []
            for error in (error for error in seen if error[0] >= fault_ns):
                if not runs or error[0] - runs[-1][-1][0] > gap_ns:
                    runs.append([])
                runs[-1].append(error)
            yield from (_series(run, gap_ns) for run in runs)


def _series(run: list[tuple[int, str, str]], gap_ns: int) -> ErrorSeries:
    times = sorted({at_ns for at_ns, _, _ in run})
    _, node, message = run[-1]
    if len(times) >= ErrorSeries.REPEATED:
        gap_ns = min(gap_ns, max(later - earlier for earlier, later in pairwise(times)) * 3 // 2 + _LEEWAY_NS)
    return ErrorSeries(node, message, times[0], times[-1], len(times), times[-1] + gap_ns)
