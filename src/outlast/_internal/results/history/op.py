"""Client operations, stored as columns.

An operation (op) is one call by a client: an invocation and, usually, a completion. ``Ops`` holds operations
as numpy columns, with one row per operation, ordered by invocation. One row holds both the invocation and the
completion, because every checker needs each operation's interval. The order of events is stored separately from the
times, in ``invoke_pos`` and ``complete_pos``, because histories from other tools may have no reliable times.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum
from typing import Any, Final

import numpy as np
import numpy.typing as npt

NEVER: Final = np.iinfo(np.int64).max
"""The ``complete_ns`` and ``complete_pos`` of an operation that never completed. It stays open forever."""

NOT_OURS: Final = -1
"""The placeholder for a row that the workload did not write, among the values read back at the end of a run.

Reports describe such a row in words instead of showing this number.
"""

NONE: Final = np.iinfo(np.int64).min
"""The ``key`` or ``value`` of an operation that has none."""

UNSENT: Final = "not sent: every client is busy"
"""The error of an operation that was due while all clients were waiting for responses."""

ABORTED: Final = "aborted on purpose"
ABANDONED: Final = "abandoned on purpose"
"""The error texts (``ABORTED``, ``ABANDONED``) of operations that their client chose not to finish or commit."""
NO_ROW: Final = "a row that it needs is not there"
"""The error text of a transaction that its client rolled back for lack of data, such as an empty account."""

I64 = npt.NDArray[np.int64]
F64 = npt.NDArray[np.float64]
I32 = npt.NDArray[np.int32]
I16 = npt.NDArray[np.int16]
U8 = npt.NDArray[np.uint8]
Mask = npt.NDArray[np.bool_]


class Outcome(IntEnum):
    """How an op ended, as its client saw it."""

    OK = 0
    """The operation was acknowledged."""
    FAIL = 1
    """The operation certainly did not take effect."""
    INFO = 2
    """The outcome is unknown: the operation may have taken effect, may do so later, or may never do so."""
    LOCAL = 3
    """The operation was committed only locally, with a warning: the wait for a synchronous standby was cancelled."""


@dataclass(frozen=True, slots=True)
class Ops:
    """Client operations as columns, with one row per operation, ordered by ``invoke_pos``.

    Attributes:
        process: The client that ran the operation. A process normally runs one operation at a time.
        f, node, error: Indices into ``f_names``, ``node_names`` and ``error_names``, or −1 for none.
        key, value: The operation's key and value as integers, or NONE.
        invoke_ns, complete_ns: The monotonic times of the invocation and the completion. An unfinished operation
            completes at NEVER.
        invoke_pos, complete_pos: The positions of these two events among all events, counted from 0.
        timeline, lsn: The timeline and WAL position at which the operation was served, or 0 if unknown.
        payload: Structured values as JSON, or None if no operation has one.
        key_names, process_names: The display names of the keys and processes that are stored as codes.
        probes: The clients that Outlast adds to test individual nodes. They do not stand for the application.
    """

    process: I32
    f: I16
    f_names: tuple[str, ...]
    key: I64
    value: I64
    invoke_ns: I64
    complete_ns: I64
    invoke_pos: I64
    complete_pos: I64
    outcome: U8
    node: I16
    node_names: tuple[str, ...]
    timeline: I32
    lsn: I64
    error: I32
    error_names: tuple[str, ...]
    payload: Sequence[str | None] | None = field(default=None, repr=False)
    key_names: tuple[str, ...] | None = field(default=None, repr=False)
    process_names: Mapping[int, str] | None = field(default=None, repr=False)
    probes: tuple[int, ...] = field(default=(), repr=False)

    def __len__(self) -> int:
        return len(self.process)

    def until(self, position: int) -> Ops:
        """Return the history as it was known just before the event at ``position``. O(n).

        Operations that had not completed by then become unfinished, with an unknown outcome.
        """
        n = int(np.searchsorted(self.invoke_pos, position))
        columns = "process f key value invoke_ns complete_ns invoke_pos complete_pos outcome node timeline lsn error"
        begun: dict[str, Any] = {name: getattr(self, name)[:n].copy() for name in columns.split()}
        still_open = begun["complete_pos"] >= position
        begun["complete_ns"][still_open] = begun["complete_pos"][still_open] = NEVER
        begun["outcome"][still_open] = int(Outcome.INFO)
        return replace(self, **begun, payload=None if self.payload is None else self.payload[:n])

    def f_is(self, name: str) -> Mask:
        """Return the mask of operations with the given function. O(n)."""
        code = self.f_names.index(name) if name in self.f_names else -1
        return np.equal(self.f, code)

    def outcome_is(self, outcome: Outcome) -> Mask:
        """Return the mask of operations with the given outcome. O(n)."""
        return np.equal(self.outcome, int(outcome))

    def error_is(self, *errors: str) -> Mask:
        """Return the mask of ops that ended with one of these errors. O(n)."""
        return np.isin(self.error, [code for code, name in enumerate(self.error_names) if name in errors])

    def node_name(self, index: int) -> str | None:
        """Return the name of the node that answered the operation at this index, or None if it is unknown."""
        code = int(self.node[index])
        return None if code < 0 else self.node_names[code]

    def key_name(self, key: int) -> str:
        """Return a key's display name."""
        return str(key) if self.key_names is None else self.key_names[key]

    def process_name(self, index: int) -> str:
        """Return the display name of the process that ran the operation at this index."""
        process = int(self.process[index])
        return (self.process_names or {}).get(process, str(process))

    def error_text(self, index: int) -> str | None:
        """Return the error of the operation at this index, or None if it had none."""
        code = int(self.error[index])
        return None if code < 0 else self.error_names[code]


def event_positions(invoke_ns: I64, complete_ns: I64) -> tuple[I64, I64]:
    """Return ``invoke_pos`` and ``complete_pos`` for operations whose times are reliable. O(n log n).

    Events are ordered by time. At equal times, an invocation comes before a completion, so an operation that starts
    exactly when another ends counts as concurrent with it. That assumes less about their order. A completion time of
    NEVER gets the position NEVER.
    """
    by_invoke = np.argsort(invoke_ns, kind="stable")
    by_complete = np.argsort(complete_ns, kind="stable")
    invokes, completes = invoke_ns[by_invoke], complete_ns[by_complete]
    n = len(invoke_ns)
    rank = np.arange(n, dtype=np.int64)
    invoke_pos, complete_pos = np.empty(n, dtype=np.int64), np.empty(n, dtype=np.int64)
    invoke_pos[by_invoke] = rank + np.searchsorted(completes, invokes, side="left")
    complete_pos[by_complete] = rank + np.searchsorted(invokes, completes, side="right")
    complete_pos[complete_ns == NEVER] = NEVER
    return invoke_pos, complete_pos
