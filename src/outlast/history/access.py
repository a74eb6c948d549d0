"""Which operations of a history are reads, which are writes, and which are Outlast's own probes."""

from __future__ import annotations

from typing import Final

import numpy as np

from outlast.history.op import Mask, Ops

_READ_FUNCTIONS: Final = ("read", "read-load", "take")
_READ_SUFFIX: Final = "-read"
_BOOKKEEPING: Final = ("command-started", "command-ended")
"""Recorded about a user's program. They are not sent to the database."""
_READ_ONLY_SQLSTATE: Final = "25006"


def reads(ops: Ops) -> Mask:
    """Return the mask of operations that only read. A ``txn`` does when none of its steps writes. O(n)."""
    mask = with_function(ops, *(f for f in ops.f_names if f in _READ_FUNCTIONS or f.endswith(_READ_SUFFIX)))
    if ops.payload is not None:
        for index in np.flatnonzero(ops.f_is("txn")).tolist():
            steps = ops.payload[index] or ""
            mask[index] = '"w"' not in steps and '"append"' not in steps
    return mask


def writes(ops: Ops) -> Mask:
    """Return the mask of operations that write. O(n)."""
    return ~reads(ops) & ~with_function(ops, *_BOOKKEEPING)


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
