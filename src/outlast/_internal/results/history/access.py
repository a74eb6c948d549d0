"""Classifies a history's operations as reads, writes, or Outlast's own test requests to individual nodes."""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from outlast._internal.base.errors import PluginError
from outlast._internal.base.registry import Registry
from outlast._internal.results.history.op import Mask, Ops
from outlast._internal.results.history.programs import commit_function

_READ_FUNCTIONS: Final = ("read", "take")
_READ_SUFFIX: Final = "-read"
_READ_ONLY_SQLSTATE: Final = "25006"
_WORKLOADS: Final = Registry[object]("workloads")
BOOKKEEPING_FUNCTIONS: Final = ("command-started", "command-ended")
"""Functions that record events of a user's program. They are not sent to the database."""


def workload_member(workload: str, member: str) -> Any:
    """Return an optional attribute of the named workload, or None if the attribute or the workload is missing.

    A stored history does not record how its workload names rows, or which operations are reads. Callers get that
    information from the workload's attributes instead.
    """
    try:
        return getattr(_WORKLOADS.get(workload), member, None)
    except PluginError:
        return None


def _only_reads(f: str) -> bool:
    return f in _READ_FUNCTIONS or f.endswith(_READ_SUFFIX) or workload_member(f, "read_function") == f


def reads(ops: Ops, also: str = "") -> Mask:
    """Return the mask of read-only operations. A ``txn`` is read-only if none of its steps writes. O(n).

    Args:
        also: One more operation name to count as a read, for a workload whose reads have a name of their own.
    """
    mask = with_function(ops, *(f for f in ops.f_names if f != "txn" and (f == also or _only_reads(f))))
    if ops.payload is not None:
        for index in np.flatnonzero(ops.f_is("txn")).tolist():
            steps = ops.payload[index] or ""
            mask[index] = '"w"' not in steps and '"append"' not in steps
    return mask


def writes(ops: Ops, read_function: str = "") -> Mask:
    """Return the mask of operations that write. O(n)."""
    return ~reads(ops, read_function) & ~with_function(ops, *BOOKKEEPING_FUNCTIONS)


def without_probes(ops: Ops, mask: Mask) -> Mask:
    """Return ``mask`` without the operations of *probes*: the clients that Outlast pins to one node to test it.

    The remaining operations represent the application. If none would remain, the probes represent the application
    instead. In that case, the only operations removed are the writes that a standby rejected as read-only.
    """
    if not ops.probes:
        return mask
    application = mask & ~np.isin(ops.process, ops.probes)
    if application.any():
        return application
    return mask & ~ops.error_is(
        *(error for error in ops.error_names if error.startswith(_READ_ONLY_SQLSTATE))
    )


def counted_once(ops: Ops) -> Mask:
    """Return the mask of the operations to count, so that no work of a user's program is counted twice.

    The same work can be recorded twice: as an operation that the program reported, and as a commit that Outlast
    observed on the servers. If a program reported any operations, the mask excludes its observed commits.
    """
    return ~with_function(
        ops,
        *(commit_function(f) for f in ops.f_names if commit_function(f) in ops.f_names and ops.f_is(f).any()),
    )


def with_function(ops: Ops, *functions: str) -> Mask:
    """Return the mask of operations that have one of these functions. O(n)."""
    return np.isin(ops.f, [code for code, name in enumerate(ops.f_names) if name in functions])
