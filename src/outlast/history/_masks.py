"""Selects a history's operations by function name, such as ``read``.

Reports use this to leave out records that are not database operations, and operations that were recorded twice.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from outlast.history._programs import commit_function
from outlast.history.op import Mask, Ops

BOOKKEEPING_FUNCTIONS: Final = ("command-started", "command-ended")
"""Functions that record events of a user's program. They are not sent to the database."""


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
