"""Declares the checks of consumer groups and of transactional producers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from outlast._internal.results.checkers.definition import CheckDefinition, OnDemand

if TYPE_CHECKING:
    from outlast._internal.systems.kafka import group_reads
    from outlast._internal.systems.kafka import transaction_checker as log_transactions
else:
    group_reads, log_transactions = OnDemand.each(__package__, "group_reads transaction_checker")

CHECKS: Final = (
    CheckDefinition("group_reads", lambda _: group_reads.GroupReads()),
    CheckDefinition("log_transactions", lambda _: log_transactions.LogTransactions()),
)
