"""Pairs the events of another tool's history into operations.

Such a history is a list of events: a process invokes an operation, and later the same process completes it.
The order in the file determines the order of events. Timestamps do not, because even
valid histories have times that go backwards between processes. One example is the multi-register sample
that comes with the Knossos checker.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import Any, Final

import numpy as np

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.dropped import Dropped, ForeignOps
from outlast._internal.results.history.formats.encoding import (
    I64_MAX,
    encode_value,
    encode_values,
    frozen_key,
)
from outlast._internal.results.history.formats.limits import check_deadline
from outlast._internal.results.history.op import I64, NEVER, NONE, Ops, Outcome
from outlast._internal.results.history.values import written

__all__ = ["NAMELESS", "TIME_NS_MAX", "EventPairer", "absurd_time", "encode_value"]

TIME_NS_MAX: Final = 1 << 62
"""The largest event time that is accepted, in nanoseconds (about 146 years).

This exceeds any real clock, and is half of the int64 range, which leaves room for arithmetic on times.
"""
PROCESS_MAX: Final = int(np.iinfo(np.int32).max)

NAMELESS: Final = None
"""The placeholder process for events that name no process.

Their operations get the process number -1, and are not assumed to come from one sequential client.
"""

_QUESTIONS: Final = frozenset({"read", "get", "dequeue", "pop", "drain", "acquire", "release", "generate"})
"""The functions that are invoked without an argument.

In a history with several keys, Jepsen gives such an invocation the value ``[key nil]``.
"""


def absurd_time(time: float, file: str | None, line: int | None = None) -> HistoryError:
    """Return the error for a time beyond TIME_NS_MAX."""
    return HistoryError(
        f"the time {time!s:.40} is out of range",
        file=file,
        line=line,
        hint="write times in nanoseconds since the start of the test or since 1970, or omit them",
    )


def still_open(process: Any, f: str, op: int, file: str | None, line: int | None = None) -> HistoryError:
    """Return the error for an invocation by a process whose previous operation has not completed."""
    return HistoryError(
        f"process {written(process)} invokes :{f} before its previous operation (op {op}) has completed",
        file=file,
        line=line,
        hint="use a separate process number for each client; a process runs one operation at a time",
    )


def never_invoked(process: Any, file: str | None, line: int | None = None) -> HistoryError:
    """Return the error for a completion by a process that has no open operation."""
    return HistoryError(
        f"process {written(process)} completes an operation that it never invoked", file=file, line=line
    )


def other_function(
    process: Any, began: str, f: str, file: str | None, line: int | None = None
) -> HistoryError:
    """Return the error for a completion whose function differs from that of its invocation."""
    return HistoryError(
        f"process {written(process)} invoked :{began} but completed :{f}", file=file, line=line
    )


def time_backwards(
    process: Any, invoke_ns: int, complete_ns: int, file: str | None, line: int | None = None
) -> HistoryError:
    """Return the error for a completion that is earlier than its invocation."""
    message = (
        f"time goes backwards: process {written(process)} completes an operation at {complete_ns} that it invoked at "
        f"{invoke_ns}"
    )
    return HistoryError(message, file=file, line=line)


def may_be_independent(f: str, key: Any, value: Any) -> bool:
    """Return whether an invocation could belong to a history in which every value is a ``[key value]`` pair.

    Jepsen writes such pairs, which it calls independent tuples, in tests with several keys.
    """
    return key is None and (f not in _QUESTIONS or is_tuple(f, value))


def is_tuple(f: str, value: Any) -> bool:
    """Return whether a value has the form of one of Jepsen's independent tuples, ``[key value]``."""
    if (
        not isinstance(value, list)
        or len(value) != 2
        or value[0] is None
        or isinstance(value[0], list | dict)
    ):
        return False
    return isinstance(value[1], list) if f in ("cas", "txn") else True


@dataclass(slots=True)
class EventPairer:
    """Pairs events one at a time. ``ops()`` returns the result as columns.

    Attributes:
        file: The path to name in error messages.
    """

    file: str | None = None
    _open: dict[Any, int] = field(default_factory=dict)
    _processes: dict[Any, None] = field(default_factory=dict)
    _f: dict[str, int] = field(default_factory=dict)
    _errors: dict[str, int] = field(default_factory=dict)
    _rows: list[list[Any]] = field(default_factory=list)
    _independent: bool = True
    """Whether the invocations so far fit a history of Jepsen's independent tuples, ``[key value]``."""
    _dropped: Counter[str] = field(default_factory=Counter)
    _dropped_functions: set[str] = field(default_factory=set)
    _events: int = 0
    _now: int = 0

    def invoke(
        self,
        process: Any,
        f: str,
        key: Any,
        value: Any,
        *,
        time_ns: int | None = None,
        line: int | None = None,
    ) -> None:
        """Add an invocation. Raises HistoryError if the process already has an open operation."""
        if process in self._open:
            raise still_open(process, f, self._open[process], self.file, line)
        if not len(self._rows) % 1024:
            check_deadline()
        self._processes.setdefault(process)
        if self._independent and not may_be_independent(f, key, value):
            self._independent = False
        self._open[process] = len(self._rows)
        at = self._clock(time_ns, line)
        self._rows.append(
            [
                process,
                self._f.setdefault(f, len(self._f)),
                None if key is None else frozen_key(key),
                value,
                at,
                NEVER,
                self._events,
                NEVER,
                int(Outcome.INFO),
                -1,
                time_ns,
            ]
        )
        self._events += 1

    def complete(
        self,
        process: Any,
        outcome: Outcome,
        value: Any,
        *,
        f: str | None = None,
        time_ns: int | None = None,
        error: str | None = None,
        line: int | None = None,
    ) -> None:
        """Complete the open operation of a process.

        Args:
            value: The operation's result. It replaces the invocation's value if the outcome is OK, and is
                ignored otherwise.

        Raises:
            HistoryError: The process has no open operation, the function differs from the invocation's, or
                the time is out of range or earlier than the invocation's.
        """
        index = self._open.pop(process, None)
        if index is None:
            raise never_invoked(process, self.file, line)
        row = self._rows[index]
        if f is not None and self._f.get(f) != row[1]:
            began = next(name for name, code in self._f.items() if code == row[1])
            raise other_function(process, began, f, self.file, line)
        if time_ns is not None and row[10] is not None and time_ns < row[10]:
            raise time_backwards(process, row[10], time_ns, self.file, line)
        if outcome is Outcome.OK:
            row[3] = value
        row[5], row[7], row[8] = self._clock(time_ns, line), self._events, int(outcome)
        if error is not None:
            row[9] = self._errors.setdefault(error, len(self._errors))
        self._events += 1

    def is_open(self, process: Any) -> bool:
        """Return whether the process has an open operation."""
        return process in self._open

    def drop(self, reason: str, acknowledged: str | None = None) -> None:
        """Count an event that does not become an operation.

        Args:
            acknowledged: The name of the event's operation, such as "write", if the event reports a success.
        """
        self._dropped[reason] += 1
        if acknowledged is not None:
            self._dropped_functions.add(acknowledged)

    def _clock(self, time_ns: int | None, line: int | None) -> int:
        if time_ns is not None and abs(time_ns) > TIME_NS_MAX:
            raise absurd_time(time_ns, self.file, line)
        self._now = max(self._now + 1, time_ns if time_ns is not None else 0)
        return self._now

    def ops(self) -> Ops:
        """Return all operations, ordered by invocation. Open operations never complete. O(n).

        If every value is one of Jepsen's independent tuples, ``[key value]``, each is split into its key and
        its value.
        """
        n = len(self._rows)
        functions = list(self._f)
        if n and self._independent and all(is_tuple(functions[row[1]], row[3]) for row in self._rows):
            for row in self._rows:
                row[2], row[3] = frozen_key(row[3][0]), row[3][1]
        columns: list[Any] = list(zip(*self._rows, strict=True)) if n else [()] * 11
        encoded = encode_values([functions[code] for code in columns[1]], columns[3])
        payload = [text for _, text in encoded]
        processes, process_names = process_codes(self._processes)
        key, key_names = key_codes(columns[2])
        return ForeignOps(
            process=np.array([processes[process] for process in columns[0]], dtype=np.int32),
            f=np.array(columns[1], dtype=np.int16),
            f_names=tuple(functions),
            key=key,
            value=np.array([number for number, _ in encoded], dtype=np.int64),
            invoke_ns=np.array(columns[4], dtype=np.int64),
            complete_ns=np.array(columns[5], dtype=np.int64),
            invoke_pos=np.array(columns[6], dtype=np.int64),
            complete_pos=np.array(columns[7], dtype=np.int64),
            outcome=np.array(columns[8], dtype=np.uint8),
            node=np.full(n, -1, dtype=np.int16),
            node_names=(),
            timeline=np.zeros(n, dtype=np.int32),
            lsn=np.zeros(n, dtype=np.int64),
            error=np.array(columns[9], dtype=np.int32),
            error_names=tuple(self._errors),
            payload=payload if any(text is not None for text in payload) else None,
            key_names=key_names,
            process_names=process_names,
            dropped=Dropped(dict(self._dropped), frozenset(self._dropped_functions))
            if self._dropped
            else None,
        )


def process_codes(processes: Collection[Any]) -> tuple[dict[Any, int], dict[int, str] | None]:
    """Assign a number to each process.

    Return the numbers by process, and the display names of the processes that are not small integers.
    """
    small = {p for p in processes if type(p) is int and 0 <= p <= PROCESS_MAX}
    codes: dict[Any, int] = {process: process for process in small}
    free = (number for number in count() if number not in small)
    names: dict[int, str] = {}
    for process in processes:
        if process is NAMELESS:
            codes[process] = -1
        elif process not in small:
            codes[process] = next(free)
            names[codes[process]] = str(process)
    taken = {str(process) for process in processes if not isinstance(process, str)}
    names |= {codes[process]: written(process) for process in processes if process in taken}
    return codes, names or None


def key_codes(keys: Sequence[Any]) -> tuple[I64, tuple[str, ...] | None]:
    """Return an integer code for each of ``keys``, and the key name for each code.

    If all keys are integers that fit in 64 bits, each is its own code, and the names are None.
    """
    distinct = dict.fromkeys(key for key in keys if key is not None)
    if all(type(key) is int and -I64_MAX < key < I64_MAX for key in distinct):
        return np.array([NONE if key is None else key for key in keys], dtype=np.int64), None
    codes = {key: code for code, key in enumerate(distinct)}
    column = np.array([NONE if key is None else codes[key] for key in keys], dtype=np.int64)
    names = tuple(key if isinstance(key, str) else written(key) for key in distinct)
    return column, names if len(set(names)) == len(names) else tuple(map(written, distinct))
