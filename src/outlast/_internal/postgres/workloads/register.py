"""Workload ``register``: reads, writes and compare-and-set operations on single rows, checked for linearizability."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.base.clock import now_ns
from outlast._internal.drill.workloads.base import Answers, Invocation, Options, Txn
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.postgres.workloads.base import READERS, SqlWorkload
from outlast._internal.postgres.workloads.micro_ops import number
from outlast._internal.postgres.workloads.rw_register import READ, WRITE
from outlast._internal.postgres.workloads.sql import SERVED_BY, TxnStep
from outlast._internal.results.history.op import NONE

VALUES: Final = 5
"""The number of distinct values. It is small so that a compare-and-set often finds the value that it expects."""

_NS_PER_MS: Final = 1_000_000
_WRITE: Final = WRITE.format(table="outlast_register").encode()
_READ: Final = READ.format(table="outlast_register").encode()
_CAS: Final = (
    "UPDATE outlast_register SET value = $3::bigint WHERE key = $1::bigint AND value = $2::bigint "
    f"RETURNING {SERVED_BY}, true"
).encode()


@dataclass(frozen=True, slots=True)
class RegisterWorkload(SqlWorkload):
    """Operates on the registers in ``outlast_register``.

    A new register regularly replaces an old one. Each register therefore has a short history, which the linearizability
    checker can search quickly.
    """

    name: ClassVar[str] = "register"
    tables: ClassVar[tuple[str, ...]] = ("outlast_register",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_register",
        "CREATE TABLE outlast_register (key bigint PRIMARY KEY, value bigint NOT NULL)",
    )
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int("keys", 3, "number of keys in use at a time", minimum=1),
        small_int("key_ms", 200, "how often a new key replaces an old one, in milliseconds", minimum=1),
        READERS,
    )
    checkers: ClassVar[tuple[str, ...]] = ("cas_register",)
    read_function: ClassVar[str] = "read"

    def generator(self, process: int, rng: Random, options: Options) -> Iterator[Invocation]:
        """Yield reads, writes and compare-and-sets with equal probability, or only reads for a read-only client."""
        keys, period_ns = options.params["keys"], options.params["key_ms"] * _NS_PER_MS
        while True:
            key = max(0, now_ns() - options.epoch_ns) // period_ns + rng.randrange(keys)
            choice = 0 if options.reads_only else rng.randrange(3)
            if choice == 0:
                yield Invocation(NONE, [], key, Txn("read", (TxnStep(_READ, (number(key),)),), None, _read))
            elif choice == 1:
                value = rng.randrange(VALUES)
                step = TxnStep(_WRITE, (number(key), number(value)), needed=True)
                yield Invocation(value, [], key, Txn("write", (step,)))
            else:
                yield _cas(key, rng.randrange(VALUES), rng.randrange(VALUES))


def _read(answers: Answers) -> int | str:
    """Return the value that was read, or ``[null]`` for a register that was never written."""
    return "[null]" if answers[0] is None else int(answers[0])


def _cas(key: int, expected: int, new: int) -> Invocation:
    """Return a compare-and-set operation.

    If the register does not hold the expected value, the operation completes with the value ``[expected]``.
    """

    def told(answers: Answers) -> str | None:
        return f"[{expected}]" if answers[0] is None else None

    step = TxnStep(_CAS, (number(key), number(expected), number(new)))
    return Invocation(NONE, [], key, Txn("cas", (step,), f"[{expected},{new}]", told))
