"""Workload ``bank``: transfers money between accounts, and checks that the total never changes.

A read fetches all balances in one statement, so it sees a single snapshot at every isolation level.
Source: Jepsen, jepsen.tests.bank.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import Answers, Invocation, Options, Txn
from outlast._internal.drill.workloads.parameters import Parameter
from outlast._internal.postgres.workloads.base import READERS, SqlWorkload
from outlast._internal.postgres.workloads.micro_ops import number
from outlast._internal.postgres.workloads.sql import READ_BY, SERVED_BY, TxnStep
from outlast._internal.results.history.op import NONE

ACCOUNTS: Final = 8
TOTAL: Final = 800
AMOUNT_MAX: Final = 20

_TAKE: Final = (
    "UPDATE outlast_bank SET balance = balance - $2::bigint "
    f"WHERE account = $1::bigint AND balance >= $2::bigint RETURNING {SERVED_BY}"
).encode()
_GIVE: Final = (
    f"UPDATE outlast_bank SET balance = balance + $2::bigint WHERE account = $1::bigint RETURNING {SERVED_BY}"
).encode()
_READ: Final = f"SELECT {READ_BY}, (SELECT json_object_agg(account, balance) FROM outlast_bank)".encode()


@dataclass(frozen=True, slots=True)
class BankWorkload(SqlWorkload):
    """Moves money between the accounts in ``outlast_bank``."""

    name: ClassVar[str] = "bank"
    tables: ClassVar[tuple[str, ...]] = ("outlast_bank",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_bank",
        "CREATE TABLE outlast_bank (account bigint PRIMARY KEY, balance bigint NOT NULL)",
        f"INSERT INTO outlast_bank SELECT n, {TOTAL // ACCOUNTS} FROM generate_series(1, {ACCOUNTS}) AS n",
    )
    parameters: ClassVar[tuple[Parameter, ...]] = (READERS,)
    checkers: ClassVar[tuple[str, ...]] = ("bank",)
    read_function: ClassVar[str] = "read"

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield transfers and reads with equal probability, or only reads for a read-only client."""
        while True:
            if options.reads_only or rng.random() < 0.5:
                yield Invocation(NONE, [], None, Txn("read", (TxnStep(_READ, ()),), None, _read))
            else:
                source, target = rng.sample(range(1, ACCOUNTS + 1), 2)
                yield _transfer(source, target, rng.randint(1, AMOUNT_MAX))


def _transfer(source: int, target: int, amount: int) -> Invocation:
    """Return a transfer, which aborts if it would overdraw the source account.

    The account with the lower number is updated first, so that transfers cannot deadlock.
    """
    steps = [
        TxnStep(_TAKE, (number(source), number(amount)), needed=True),
        TxnStep(_GIVE, (number(target), number(amount)), needed=True),
    ]
    value = json.dumps({"from": source, "to": target, "amount": amount})
    return Invocation(NONE, [], None, Txn("transfer", steps if source < target else steps[::-1], value))


def _read(answers: Answers) -> str:
    return (answers[0] or b"{}").decode()
