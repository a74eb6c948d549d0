"""The bank test: money moves between accounts, and every read must show the same total. Source: jepsen.tests.bank."""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import dataclass
from decimal import Decimal

import numpy as np

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.values import acked, each_key, nothing_to_judge, value_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Ops


@dataclass(frozen=True, slots=True)
class Bank:
    """Checks that every read of all balances adds up to the same total.

    Attributes:
        total: The expected total. If it is None, the total of the first read that shows every balance is expected.
            Reads with different keys are of independent banks, each with its own total.
        negative_allowed: Whether a balance may be below 0.
    """

    total: int | None = None
    negative_allowed: bool = False

    @property
    def name(self) -> str:
        return "bank"

    def check(self, history: History, deadline: int) -> Finding:
        """Check the ``read`` operations, ignoring the deadline. O(reads · accounts).

        Raises:
            HistoryError: A read is neither a map from accounts to balances nor a list of balances.
        """
        ops = history.ops
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        answers = acked(ops, "read").tolist()
        reads = np.array([read for read in answers if value_of(ops, read) is not None], dtype=np.int64)
        anomalies: Counter[str] = Counter()
        evidence: list[Evidence] = []
        total: Decimal | None = None
        for _, members in each_key(ops, reads):
            total = None if self.total is None else Decimal(self.total)
            for read in members.tolist():
                balances = _balances(ops, read)
                missing = [account for account, balance in balances.items() if balance is None]
                amount = sum((each for each in balances.values() if each is not None), Decimal(0))
                total = amount if total is None and not missing else total
                below = {
                    account: str(each) for account, each in balances.items() if each is not None and each < 0
                }
                for name, wrong, why in (
                    ("missing-balance", bool(missing), f"shows no balance for {', '.join(missing)}"),
                    ("wrong-total", not missing and amount != total, f"adds up to {amount}, not {total}"),
                    (
                        "negative-balance",
                        bool(below) and not self.negative_allowed,
                        f"shows negative balances: {below}",
                    ),
                ):
                    if wrong:
                        anomalies[name] += 1
                        evidence.append(
                            Evidence(
                                f"{name}: op {read} {why}", ops=(read,), details={"read": value_of(ops, read)}
                            )
                        )
        if not anomalies:
            said = (
                f"all {len(reads):,} reads add up to {total}"
                if len(reads)
                else "the accounts were never read"
            )
            return Finding(self.name, Verdict.PASS if len(reads) else Verdict.UNKNOWN, said)
        listed = ", ".join(f"{count} {name}" for name, count in anomalies.items())
        return Finding(
            self.name,
            Verdict.FAIL,
            f"{listed} in {len(reads)} reads: {evidence[0].message}",
            value=sum(anomalies.values()),
            limit=0,
            anomalies=dict(anomalies),
            evidence=tuple(evidence[:8]),
        )


def _balances(ops: Ops, read: int) -> dict[str, Decimal | None]:
    """Return a read's balances by account, as exact decimals. Raise HistoryError if the read is malformed."""
    text = None if ops.payload is None else ops.payload[read]
    balances = None if text is None else json.loads(text, parse_float=Decimal)
    if isinstance(balances, list):
        balances = {str(account): balance for account, balance in enumerate(balances)}
    if not isinstance(balances, dict) or not all(
        balance is None or type(balance) in (int, Decimal) for balance in balances.values()
    ):
        shown = str(value_of(ops, read))[:60]
        raise HistoryError(f"op {read}: expected a map of accounts to balances, got {shown!r}")
    return {account: None if each is None else Decimal(each) for account, each in balances.items()}
