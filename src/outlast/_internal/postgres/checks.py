"""Declares the checks for the PostgreSQL-specific workloads and for soak tests."""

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
    from outlast._internal.postgres.soak import row_checker
    from outlast._internal.postgres.workloads import bank as accounts
    from outlast._internal.postgres.workloads.cdc import checker as change_stream
    from outlast._internal.postgres.workloads.drivers import checker as drivers
    from outlast._internal.postgres.workloads.drivers import settings as kit
    from outlast._internal.results.checkers.transactions import bank
else:
    change_stream, drivers, row_checker = OnDemand.each(
        __package__, "workloads.cdc.checker workloads.drivers.checker soak.row_checker"
    )
    bank = OnDemand("outlast._internal.results.checkers.transactions.bank")
    accounts, kit = OnDemand.each(__package__, "workloads.bank workloads.drivers.settings")

CHECKS: Final = (
    CheckDefinition("bank", lambda _: bank.Bank(accounts.TOTAL), title="Is the total balance unchanged?"),
    CheckDefinition(
        "change_stream", lambda _: change_stream.ChangeStream(), own_ops=True, symptom="change-stream"
    ),
    CheckDefinition(
        "exactly_once", lambda terms: drivers.ExactlyOnce(kit.named_setups(terms.params)), own_ops=True
    ),
    CheckDefinition(
        "reconnect",
        lambda terms: drivers.Reconnect(
            terms.number("reconnect_s"), kit.chosen_setups(terms.params), kit.named_setups(terms.params)
        ),
        limit=LimitDefinition(
            "reconnect_s",
            LimitKind.SECONDS,
            "maximum time that a driver may be unable to write while other clients are writing successfully",
            10,
            rank=20,
        ),
        own_ops=True,
        slowed=Slowed.TIMERS,
        symptom="outage",
    ),
    CheckDefinition(
        "rows_as_acked",
        lambda terms: row_checker.RowsAsAcked(terms.workload, terms.count("altered_rows")),
        limit=LimitDefinition(
            "altered_rows",
            LimitKind.COUNT,
            "maximum number of rows in the soak table that differ from what was committed",
            0,
            rank=18,
        ),
        own_ops=True,
        title="Is every row as it was committed?",
        symptom="lost-writes",
    ),
    CheckDefinition(
        "nodes_healthy", title="Were all nodes healthy?", slowed=Slowed.WAITS, symptom="node-behind"
    ),
    CheckDefinition("failovers", title="Did every failover complete?", slowed=Slowed.WAITS),
    CheckDefinition("validations", title="Did the validations run?", slowed=Slowed.WAITS),
    CheckDefinition("validations_unequal", title="Did the nodes agree at every validation?"),
    CheckDefinition("run_time_s", title="Did the soak run to its end?", slowed=Slowed.WORK),
)
