"""Groups the unacknowledged operations by their error, with a count and a period for each group."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

import numpy as np

from outlast._internal.base.documents import Documented
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import NEVER, Outcome

REASONS_MAX: Final = 12
"""The number of reasons that are listed separately. Rarer reasons are combined into one entry for each outcome."""

CHARS_MAX: Final = 160
_NO_ANSWER: Final = "no response before the workload ended"
_LIBPQ_GUESS: Final = " This probably means"
_LOOPBACK: Final = 'connection to server at "127.0.0.1", port … failed'
"""A prefix of libpq errors that is replaced with "connection failed".

``_VARYING`` has already removed the port, and the loopback address alone identifies no server. That address is often
just Outlast's end of a tunnel.
"""
_OTHERS: Final = "other reasons"
_VARYING: Final = re.compile(r"(?<![\d.])\d{3,}(?!\.?\d)|0x[0-9a-f]+")
"""Matches the parts of an error that vary between operations, such as ports, process ids and row numbers.

These are hexadecimal numbers, and numbers of three or more digits outside IP addresses and decimal fractions. Errors
that differ only in them count as the same reason.
"""


@dataclass(frozen=True, slots=True)
class Refusal(Documented):
    """The operations that ended without an acknowledgement for the same reason.

    Attributes:
        outcome: ``fail``, ``info`` (the outcome is unknown) or ``local`` (committed on the primary, but not
            confirmed by a synchronous standby).
        first_s: When the first of these operations was sent, in seconds from the start of the workload.
        last_s: When the last of these operations was sent.
    """

    outcome: str
    reason: str
    ops: int
    first_s: float
    last_s: float


def refusals(history: History) -> tuple[Refusal, ...]:
    """Return the unacknowledged operations, grouped by reason, with the most frequent reason first."""
    ops = history.ops
    refused = np.flatnonzero(~ops.outcome_is(Outcome.OK))
    counts: dict[tuple[str, str], list[int]] = {}
    codes = np.stack([ops.outcome[refused].astype(np.int64), ops.error[refused].astype(np.int64)])
    kinds, which = np.unique(codes, axis=1, return_inverse=True)
    which = which.ravel()
    for place, (outcome, error) in enumerate(kinds.T.tolist()):
        mine = refused[which == place]
        invoked = ops.invoke_ns[mine]
        key = (Outcome(outcome).name.lower(), _reason("" if error < 0 else ops.error_names[error]))
        if error < 0 and (ops.complete_ns[mine] == NEVER).all():
            key = (key[0], _NO_ANSWER)
        seen = counts.setdefault(key, [0, NEVER, 0])
        seen[:] = [seen[0] + len(mine), min(seen[1], int(invoked.min())), max(seen[2], int(invoked.max()))]
    ordered = sorted(counts.items(), key=lambda item: -item[1][0])
    told = [_refusal(history, outcome, reason, seen) for (outcome, reason), seen in ordered[:REASONS_MAX]]
    rest: dict[str, list[list[int]]] = {}
    for (name, _), seen in ordered[REASONS_MAX:]:
        rest.setdefault(name, []).append(seen)
    for name, groups in rest.items():
        counted, first, last = zip(*groups, strict=True)
        told.append(_refusal(history, name, _OTHERS, [sum(counted), min(first), max(last)]))
    return tuple(told)


def _refusal(history: History, outcome: str, reason: str, seen: list[int]) -> Refusal:
    count, first_ns, last_ns = seen
    first_s, last_s = (round(seconds_in(history, at_ns), 3) for at_ns in (first_ns, last_ns))
    return Refusal(outcome, reason, count, first_s, last_s)


def _reason(error: str) -> str:
    """Normalise an error to one line, without the parts that vary between operations."""
    line = " ".join(error.split()).partition(_LIBPQ_GUESS)[0]
    sqlstate, colon, message = line.partition(": ")
    if colon and len(sqlstate) == 5:  # keep the digits of a SQLSTATE
        return f"{sqlstate}: {_VARYING.sub('…', message)}"[:CHARS_MAX]
    return (
        _VARYING.sub("…", line).replace(_LOOPBACK, "connection failed")[:CHARS_MAX] or "no reason was given"
    )
