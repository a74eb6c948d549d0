"""Which operations of a history are reads, which are writes, and which are Outlast's own probes."""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from outlast.errors import PluginError
from outlast.history._programs import commit_function
from outlast.history.op import Mask, Ops
from outlast.registry import Registry

_READ_FUNCTIONS: Final = ("read", "take")
_READ_SUFFIX: Final = "-read"
_BOOKKEEPING: Final = ("command-started", "command-ended")
"""Recorded about a user's program. They are not sent to the database."""
_READ_ONLY_SQLSTATE: Final = "25006"
_WORKLOADS: Final = Registry[object]("workloads")


def workload_member(workload: str, member: str) -> Any:
    """Return an optional member of the workload with this name; None if it has none, or is no longer installed.

    A stored history does not say how its workload names rows or which of its operations read.
    """
    try:
        return getattr(_WORKLOADS.get(workload), member, None)
    except PluginError:
        return None


def _only_reads(f: str) -> bool:
    return f in _READ_FUNCTIONS or f.endswith(_READ_SUFFIX) or workload_member(f, "read_function") == f


def reads(ops: Ops, also: str = "") -> Mask:
    """Return the mask of operations that only read. A ``txn`` does when none of its steps writes. O(n).

    also: a workload's own function for reads.
    """
    mask = with_function(ops, *(f for f in ops.f_names if f != "txn" and (f == also or _only_reads(f))))
    if ops.payload is not None:
        for index in np.flatnonzero(ops.f_is("txn")).tolist():
            steps = ops.payload[index] or ""
            mask[index] = '"w"' not in steps and '"append"' not in steps
    return mask


def writes(ops: Ops, read_function: str = "") -> Mask:
    """Return the mask of operations that write. O(n)."""
    return ~reads(ops, read_function) & ~with_function(ops, *_BOOKKEEPING)


def _counted_once(ops: Ops) -> Mask:
    """Return all operations but the commits of a program that also reports its operations itself."""
    return ~with_function(
        ops,
        *(commit_function(f) for f in ops.f_names if commit_function(f) in ops.f_names and ops.f_is(f).any()),
    )


def with_function(ops: Ops, *functions: str) -> Mask:
    """Return the mask of operations that have one of these functions. O(n)."""
    return np.isin(ops.f, [code for code, name in enumerate(ops.f_names) if name in functions])


def without_probes(ops: Ops, mask: Mask) -> Mask:
    """Return the application's operations among mask, without those of clients that are pinned to a node.

    Where pinned clients are the only ones, they stand for the application, except for the writes that standbys refuse.
    """
    if not ops.probes:
        return mask
    application = mask & ~np.isin(ops.process, ops.probes)
    if application.any():
        return application
    return mask & ~ops.error_is(
        *(error for error in ops.error_names if error.startswith(_READ_ONLY_SQLSTATE))
    )
