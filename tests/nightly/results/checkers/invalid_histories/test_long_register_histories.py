"""Violations among thousands of transactions that share keys, where reads leave the order of most versions open."""

from __future__ import annotations

import json
import random
from typing import Any

import pytest

from outlast._internal.base.clock import deadline_ns
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.transactions.check import RwRegister
from outlast._internal.results.checkers.transactions.consistency import ORDERS
from outlast._internal.results.history.op import Ops
from outlast._internal.results.history.sketch import sketch
from outlast._internal.results.history.txn import transactions
from outlast._internal.testing.simulated_history import serial_history

PAIRS = 1_500

LOST_UPDATE = [[["r", "x", "X"], ["w", "x", -1]], [["r", "x", "X"], ["w", "x", -2]]]
WRITE_SKEW = [
    [["r", "x", "X"], ["r", "y", "Y"], ["w", "x", -1]],
    [["r", "x", "X"], ["r", "y", "Y"], ["w", "y", -2]],
]
FRACTURED_READ = [[["r", "y", "Y"], ["w", "x", -1], ["w", "y", -2]], [["r", "x", -1], ["r", "y", "Y"]]]
CAUSAL_CYCLE = [
    [["r", "x", "X"], ["w", "x", -1]],
    [["r", "x", -1], ["w", "y", -2]],
    [["r", "y", -2], ["r", "x", "X"]],
]
STALE_READ = [[["w", "x", -1]], [], [["r", "x", "X"]]]
TURNING_READS = [[["w", "x", -1]], [["w", "x", -2]], [["r", "x", -2]], [["r", "x", -1]], [["r", "x", -2]]]
"""Transactions by client. An empty one separates those that run in sequence. X and Y are the values of x and y."""


def among_others(planted: list[list[list[Any]]], *, at_once: int) -> Ops:
    """Plant transactions among overlapping pairs that read and write the same keys.

    The first ``at_once`` of the planted transactions overlap, and the others follow one by one.
    """
    rng = random.Random(7)
    held: dict[str, int | None] = dict.fromkeys("abcdefxy")
    lines: list[str] = []
    for number in range(PAIRS):
        if number == PAIRS // 2:
            known: dict[Any, Any] = {"X": held["x"], "Y": held["y"]}
            done = [[[f, k, known.get(v, v)] for f, k, v in mops] for mops in planted]
            lines += [f"{7 + place} invoke txn" for place in range(at_once)]
            lines += [f"{7 + place} ok txn {json.dumps(done[place])}" for place in range(at_once)]
            lines += [f"9 does txn {json.dumps(mops)}" for mops in done[at_once:]]
            held |= {key: value for mops in done for f, key, value in mops if f == "w"}
        results = []
        for client in (0, 1):
            mops: list[list[Any]] = []
            for key in rng.sample(sorted(held), 2):
                if rng.random() < 0.5:
                    held[key] = 2 * len(lines) + client + 1
                    mops.append(["w", key, held[key]])
                else:
                    mops.append(["r", key, held[key]])
            results.append(f"{client} ok txn {json.dumps(mops)}")
        lines += ["0 invoke txn", "1 invoke txn", *rng.sample(results, 2)]
    return sketch("\n".join(lines))


@pytest.mark.parametrize(
    ("planted", "at_once", "forbidden", "allowed"),
    [
        (LOST_UPDATE, 2, "snapshot-isolation", "read-committed"),
        (WRITE_SKEW, 2, "serializable", "snapshot-isolation"),
        (FRACTURED_READ, 2, "strong-snapshot-isolation", "read-committed"),
        (CAUSAL_CYCLE, 3, "strong-snapshot-isolation", "read-committed"),
        (STALE_READ, 1, "strict-serializable", "serializable"),
        (TURNING_READS, 2, "strict-serializable", "serializable"),
    ],
    ids=["lost-update", "write-skew", "fractured-read", "causal-cycle", "stale-read", "turning-reads"],
)
def test_one_violation_among_thousands_is_found_where_it_is_forbidden(
    planted: list[list[list[Any]]], at_once: int, forbidden: str, allowed: str
) -> None:
    txns = transactions(among_others(planted, at_once=at_once), lists=False)
    assert RwRegister(forbidden).judge(txns, deadline_ns(60)).verdict is Verdict.FAIL
    assert RwRegister(allowed).judge(txns, deadline_ns(60)).verdict is Verdict.PASS


@pytest.mark.parametrize("level", ORDERS)
def test_a_long_serial_history_holds_at_each_level(level: str) -> None:
    txns = transactions(serial_history(5_000, lists=False, keys=20), lists=False)
    assert RwRegister(level).judge(txns, deadline_ns(60)).verdict is Verdict.PASS


def test_a_timeout_while_ordering_versions_gives_unknown() -> None:
    txns = transactions(serial_history(5_000, lists=False), lists=False)
    finding = RwRegister().judge(txns, deadline_ns(0))
    assert finding.verdict is Verdict.UNKNOWN
    assert "the check timed out while ordering the versions" in finding.summary
