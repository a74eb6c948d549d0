"""Declares the checks of registers, counters, sets, logs and transactions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from outlast._internal.results.checkers.definition import (
    CheckDefinition,
    LimitDefinition,
    LimitKind,
    OnDemand,
    Slowed,
)

if TYPE_CHECKING:
    from outlast._internal.results.checkers.consistency import counter, set_full, stale_reads
    from outlast._internal.results.checkers.linearizable import check as linearizable
    from outlast._internal.results.checkers.logs import log_order
    from outlast._internal.results.checkers.transactions import check as transactions
    from outlast._internal.results.checkers.transactions import long_fork
else:
    counter, set_full, stale_reads = OnDemand.each(__package__, "counter set_full stale_reads")
    linearizable, log_order, transactions, long_fork = OnDemand.each(
        "outlast._internal.results.checkers",
        "linearizable.check logs.log_order transactions.check transactions.long_fork",
    )

_ORDER: Final = "Did the transactions satisfy the isolation level?"

CHECKS: Final = (
    CheckDefinition("log_order", lambda terms: log_order.LogOrder(terms.workload)),
    CheckDefinition(
        "list_append",
        lambda terms: transactions.ListAppend(terms.consistency),
        title=_ORDER,
        extra="transactions",
    ),
    CheckDefinition(
        "rw_register",
        lambda terms: transactions.RwRegister(terms.consistency),
        title=_ORDER,
        extra="transactions",
    ),
    CheckDefinition(
        "long_fork", lambda _: long_fork.LongFork(), title="Did all clients see writes in the same order?"
    ),
    CheckDefinition(
        "cas_register",
        lambda _: linearizable.Linearizable("cas-register"),
        finding="linearizable",
        title="Was the history linearizable?",
    ),
    CheckDefinition("counter_bounds", lambda _: counter.CounterBounds()),
    CheckDefinition(
        "set_full",
        lambda terms: set_full.SetFull(terms.limit("stale_read_s") is None, terms.count("acked_lost")),
    ),
    CheckDefinition(
        "stale_reads",
        lambda terms: stale_reads.StaleReads(terms.number("stale_read_s")),
        limit=LimitDefinition(
            "stale_read_s",
            LimitKind.SECONDS,
            "age of the oldest committed write that a read missed",
            whole_run=True,
            includes_detection=True,
            rank=13,
        ),
        suits=lambda workload: "set_full" in workload.checkers,
        slowed=Slowed.TIMERS,
        symptom="stale-reads",
    ),
)
