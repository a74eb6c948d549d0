"""Declares the checks of consumer groups and of transactional producers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from outlast.checkers.definition import CheckDefinition, OnDemand

if TYPE_CHECKING:
    from outlast.checkers.logs import group_reads, log_transactions
else:
    group_reads, log_transactions = OnDemand.each("outlast.checkers.logs", "group_reads log_transactions")

CHECKS: Final = (
    CheckDefinition("group_reads", lambda _: group_reads.GroupReads()),
    CheckDefinition("log_transactions", lambda _: log_transactions.LogTransactions()),
)
