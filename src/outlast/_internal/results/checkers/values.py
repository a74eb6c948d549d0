"""Helpers that select operations and decode their values, shared by the simpler checkers."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import numpy as np

from outlast._internal.base.errors import HistoryError
from outlast._internal.base.units import format_lsn
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.history.op import I64, NONE, Ops, Outcome


def value_of(ops: Ops, index: int) -> Any:
    """Return an operation's value: its decoded payload if it has one, or else its integer value or None.

    Raises:
        HistoryError: The payload is not valid JSON.
    """
    text = None if ops.payload is None else ops.payload[index]
    if text is None:
        number = int(ops.value[index])
        return None if number == NONE else number
    try:
        return json.loads(text)
    except ValueError:
        raise HistoryError(f"op {index} has a value that is not valid JSON: {text[:60]!r}") from None


def acked(ops: Ops, *functions: str) -> I64:
    """Return the indices of the acknowledged calls of these functions, in order of completion. O(n log n)."""
    chosen = np.flatnonzero(ops.outcome_is(Outcome.OK) & any_of(ops, functions))
    return chosen[np.argsort(ops.complete_pos[chosen], kind="stable")]


def attempted(ops: Ops, *functions: str) -> I64:
    """Return the indices of the calls of these functions that did not definitely fail. O(n)."""
    return np.flatnonzero(~ops.outcome_is(Outcome.FAIL) & any_of(ops, functions))


def any_of(ops: Ops, functions: tuple[str, ...]) -> Any:
    """Return the mask of ops that call one of these functions. O(n)."""
    return np.array([name in functions for name in ops.f_names], dtype=np.bool_)[ops.f]


def list_of(ops: Ops, index: int) -> list[Any]:
    """Return the list that an operation read, or [] if it has no value. Raise HistoryError for any other value."""
    value = value_of(ops, index)
    if value is None:
        return []
    if not isinstance(value, list):
        raise HistoryError(f"op {index}: expected a list, got {str(value)[:60]!r}")
    return value


def each_key(ops: Ops, indices: I64) -> Iterator[tuple[int, I64]]:
    """Group operation indices by key, and yield (key, indices). Each group keeps the given order. O(n log n)."""
    order = indices[np.argsort(ops.key[indices], kind="stable")]
    for part in np.split(order, np.flatnonzero(np.diff(ops.key[order])) + 1):
        if len(part):
            yield int(ops.key[part[0]]), part


def place_of(ops: Ops, index: int) -> str:
    """Return where an operation was served, such as ``pg-node-1, timeline 2, LSN 0/3000148``, or "" if unknown."""
    node, timeline, lsn = ops.node_name(index), int(ops.timeline[index]), int(ops.lsn[index])
    parts = [node or "", f"timeline {timeline}" if timeline else "", f"LSN {format_lsn(lsn)}" if lsn else ""]
    return ", ".join(part for part in parts if part)


def nothing_to_judge(name: str, ops: Ops) -> Finding | None:
    """Return a passing finding if there are no client operations, as Knossos does. Otherwise return None."""
    if len(ops):
        return None
    return Finding(name, Verdict.PASS, "no client operations to check")
