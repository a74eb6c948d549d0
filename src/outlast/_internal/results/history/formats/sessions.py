"""Builds operations from the history formats of the checkers Plume, DBCop and Cobra.

These formats order the transactions within each session, but have no timestamps. To avoid inventing a real-time
order, this module invokes every transaction before it completes any. The order of the invocations preserves each
session's order.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Any

import numpy as np

from outlast._internal.results.history.formats.events import EventPairer
from outlast._internal.results.history.op import Ops, Outcome


@dataclass(slots=True)
class SessionTxn:
    """A transaction in a session. Each item of ``mops`` is one read or write, as [``r`` or ``w``, key, value]."""

    session: Any
    mops: list[list[Any]] = field(default_factory=list)
    outcome: Outcome = Outcome.OK


def session_ops(transactions: Iterable[SessionTxn], *, initial: int | None = None) -> Ops:
    """Return the transactions as operations, keeping their order within each session. O(n).

    Args:
        initial: The value that represents an unwritten key. A read of it becomes a read of nil, unless some
            transaction wrote this value to that key.
    """
    txns = list(transactions)
    written = {mop[1] for txn in txns for mop in txn.mops if mop[0] == "w" and mop[2] == initial is not None}
    pairer = EventPairer()
    for number, txn in enumerate(txns):
        for mop in txn.mops:
            if mop[0] == "r" and mop[2] == initial is not None and mop[1] not in written:
                mop[2] = None
        pairer.invoke(number, "txn", None, txn.mops)
    for number, txn in enumerate(txns):
        if txn.outcome is not Outcome.INFO:
            pairer.complete(number, txn.outcome, txn.mops)
    codes = {session: code for code, session in enumerate(dict.fromkeys(txn.session for txn in txns))}
    names = {code: str(session) for session, code in codes.items() if session != code}
    process = np.array([codes[txn.session] for txn in txns], dtype=np.int32)
    return replace(pairer.ops(), process=process, process_names=names or None)
