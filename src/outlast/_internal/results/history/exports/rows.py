"""Helpers for all exporters: decode the values of operations, and list their events in order."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any, Final

import numpy as np

from outlast._internal.results.history.op import NEVER, NONE, Ops, Outcome

QUESTIONS: Final = frozenset({"read", "get", "dequeue", "pop", "drain", "generate", "acquire", "release"})
"""The names of the operations that are invoked without a value. Any result appears only in their completion."""
READS: Final = frozenset({"r", ":r", "read", ":read"})
WRITES: Final = frozenset({"w", ":w", "write", ":write"})


def value_at(ops: Ops, index: int) -> Any:
    """Return the decoded value of an operation, or None if it has none."""
    text = None if ops.payload is None else ops.payload[index]
    if text is not None:
        return json.loads(text)
    number = int(ops.value[index])
    return None if number == NONE else number


def function_at(ops: Ops, index: int) -> str:
    return ops.f_names[int(ops.f[index])]


def events_of(ops: Ops) -> Iterator[tuple[int, bool]]:
    """Yield each event in order, as (operation index, is completion). O(n log n)."""
    positions = np.concatenate([ops.invoke_pos, ops.complete_pos])
    order = np.argsort(positions, kind="stable")
    n = len(ops)
    for place in order[positions[order] != NEVER].tolist():
        yield place % n, place >= n


def is_ok(ops: Ops, index: int) -> bool:
    """Return whether the operation was acknowledged."""
    return int(ops.outcome[index]) == int(Outcome.OK)
