"""Generates short random transactions over a sliding window of keys, for ``list-append`` and ``rw-register``.

As in Elle's generator, only a few keys are active at a time, so that transactions contend for them and lists
stay short. The clock determines the active keys, so all clients agree on them without communicating, whatever
their speed.

A transaction writes its keys in ascending order. This avoids deadlocks, each of which would take a second to
detect. The keys of the reads stay in random order.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from random import Random
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.drill.workloads.base import Answers, Invocation, Options, Txn, small_number
from outlast._internal.drill.workloads.parameters import small_int
from outlast._internal.postgres.workloads.base import READERS
from outlast._internal.postgres.workloads.sql import TxnStep
from outlast._internal.results.history.op import NONE

PARAMETERS: Final = (
    small_int("keys", 5, "number of keys in use at a time", minimum=1),
    small_int("key_ms", 40, "how often a new key replaces an old one, in milliseconds", minimum=1),
    small_int("mops_max", 4, "maximum number of reads and writes per transaction", minimum=1),
    READERS,
)

_NS_PER_MS: Final = 1_000_000


def micro_op_calls(
    process: int,
    rng: Random,
    options: Options,
    write: str,
    step: Callable[[str, int, int], TxnStep],
    read: Callable[[bytes | None], object],
) -> Iterator[Invocation]:
    """Yield an endless sequence of transactions of micro-operations.

    Args:
        write: The name of a write in the history, ``append`` or ``w``.
        step: Builds the statement for a function, key and value.
        read: Converts the result of a read statement to the value that the history records.
    """
    keys, period_ns = options.params["keys"], options.params["key_ms"] * _NS_PER_MS
    number = 0
    while True:
        oldest = max(0, now_ns() - options.epoch_ns) // period_ns
        length = rng.randint(1, options.params["mops_max"])
        chosen = [oldest + rng.randrange(keys) for _ in range(length)]
        writes = [not options.reads_only and rng.random() < 0.5 for _ in range(length)]
        in_order = iter(sorted(key for key, is_write in zip(chosen, writes, strict=True) if is_write))
        mops: list[list[object]] = []
        steps: list[TxnStep] = []
        for key, is_write in zip(chosen, writes, strict=True):
            if is_write:
                key, number = next(in_order), number + 1
            value = small_number(process, number)
            mops.append([write, key, value] if is_write else ["r", key, None])
            steps.append(step(write if is_write else "r", key, value))
        yield Invocation(NONE, [], None, Txn("txn", steps, payload_text(mops), _teller(mops, read)))


def _teller(mops: list[list[object]], read: Callable[[bytes | None], object]) -> Callable[[Answers], str]:
    def told(answers: Answers) -> str:
        filled = [
            [f, key, read(answer) if f == "r" else value]
            for (f, key, value), answer in zip(mops, answers, strict=True)
        ]
        return payload_text(filled)

    return told


def number(value: int) -> bytes:
    """Encode an integer as a statement parameter."""
    return b"%d" % value


def payload_text(mops: list[list[object]]) -> str:
    return json.dumps(mops, separators=(",", ":"))
