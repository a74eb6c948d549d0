"""The checkers agree with brute force on small random histories.

OUTLAST_ORACLE_HISTORIES is the number of histories for each model: 500 by default, 100,000 in ``make proof``.
OUTLAST_ORACLE_SEED is the seed of the first history.
"""

from __future__ import annotations

import os
import random
from collections import Counter

import pytest
from definitions import OBJECTS, balanced, linearizable
from invariants import INVARIANTS, acked, invariant_history
from levels import holds
from random_histories import object_history
from random_txns import txn_history

from outlast._internal.base.clock import deadline_ns
from outlast._internal.results.checkers.base import worst
from outlast._internal.results.checkers.judge import MODELS, judge
from outlast._internal.results.checkers.linearizable import check, zones
from outlast._internal.results.checkers.transactions import version_order_check
from outlast._internal.results.checkers.transactions.check import ListAppend, RwRegister
from outlast._internal.results.checkers.transactions.consistency import LEVELS, ORDERS
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Ops, Outcome
from outlast._internal.results.history.txn import transactions

HISTORIES = int(os.environ.get("OUTLAST_ORACLE_HISTORIES", "500"))
SEED = int(os.environ.get("OUTLAST_ORACLE_SEED", "0"))


def verdict(ops: Ops, model: str, level: str = "strict-serializable") -> tuple[str, str]:
    findings = judge(History(ops), model, level, deadline=deadline_ns(30))
    return str(worst(finding.verdict for finding in findings)), "; ".join(
        finding.summary for finding in findings
    )


@pytest.mark.parametrize("model", sorted(OBJECTS))
def test_objects_are_judged_as_brute_force_judges_them(model: str) -> None:
    failures = 0
    for seed in range(SEED, SEED + HISTORIES):
        ops, calls = object_history(model, random.Random(seed))
        if not any(call.ok and (call.f == "read" or model not in ("set", "log")) for call in calls):
            continue  # nothing acknowledged, or a set or log that was never read: no verdict
        expected = "pass" if linearizable(model, calls) else "fail"
        failures += expected == "fail"
        assert verdict(ops, model)[0] == expected, (seed, verdict(ops, model), calls)
    assert HISTORIES / 20 < failures < HISTORIES * 19 / 20, "both verdicts were asked for"


@pytest.mark.parametrize("model", [*check.RIVALS, "kv"])
def test_methods_for_hard_histories_agree_with_brute_force(
    model: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(zones, "SWEPT_OPS", 1)
    monkeypatch.setattr(check, "_SLICE_STEPS", 2)  # so that the rival answers first
    monkeypatch.setattr(check, "_HARD_STEPS", 0)
    decided = set()
    for seed in range(SEED, SEED + max(200, HISTORIES // 10)):
        ops, calls = object_history(model, random.Random(seed), longer=True)
        if any(call.ok and (call.f == "read" or model != "set") for call in calls):
            got, summary = verdict(ops, model)
            assert got == ("pass" if linearizable(model, calls) else "fail"), (seed, summary, calls)
            if (
                check.RIVALS[model][0] if model in check.RIVALS else "appends"
            ) in summary or "sweep" in summary:
                decided.add(got)
    assert decided == {"pass", "fail"}


@pytest.mark.parametrize("model", INVARIANTS)
def test_invariants_are_judged_as_their_definitions_say(model: str) -> None:
    failures = 0
    for seed in range(SEED, SEED + HISTORIES):
        ops, calls, expected = invariant_history(model, random.Random(seed))
        if acked(calls, "read") if model == "set" else any(call.ok for call in calls):
            failures += not expected
            got, summary = verdict(ops, model, "serializable")
            assert got == ("pass" if expected else "fail"), (seed, summary, calls)
    assert HISTORIES / 20 < failures < HISTORIES * 19 / 20, "both verdicts were asked for"


def test_every_model_has_an_oracle() -> None:
    assert {*OBJECTS, *INVARIANTS, "list-append", "rw-register"} == set(MODELS)


def test_queues_balance_as_brute_force_says() -> None:
    failures = 0
    for seed in range(SEED, SEED + HISTORIES):
        ops, calls = object_history("balance", random.Random(seed))
        if any(call.ok for call in calls):
            expected = "pass" if balanced(calls) else "fail"
            failures += expected == "fail"
            assert verdict(ops, "queue", "serializable")[0] == expected, (seed, verdict(ops, "queue"), calls)
    assert HISTORIES / 20 < failures < HISTORIES * 19 / 20, "both verdicts were asked for"


@pytest.mark.parametrize("model", ["list-append", "rw-register"])
def test_transactions_are_judged_at_every_level_as_brute_force_judges_them(model: str) -> None:
    verdicts = Counter[tuple[str, str]]()
    lists = model == "list-append"
    checker = ListAppend() if lists else RwRegister()
    for seed in range(SEED, SEED + HISTORIES):
        ops, txns = txn_history(random.Random(seed), lists=lists)
        if not ops.outcome_is(Outcome.OK).any():
            continue
        findings = checker.judge_at(LEVELS, transactions(ops, lists=lists), deadline_ns(600))
        for level, finding in zip(LEVELS, findings, strict=True):
            expected = holds(level, txns, lists=lists)
            if expected is not None:
                verdicts[level, finding.verdict] += 1
                # A search that gave up claims nothing.
                assert finding.verdict in ("pass" if expected else "fail", "unknown"), (
                    seed,
                    level,
                    finding,
                    txns,
                )
    for level in LEVELS:
        assert verdicts[level, "unknown"] <= HISTORIES / 500, f"searches give up at {level}"
        assert min(verdicts[level, "pass"], verdicts[level, "fail"]) > 0, (
            f"both verdicts were asked for at {level}"
        )


def test_guessed_orders_agree_with_brute_force(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(version_order_check, "FEW", 0)  # as if they were many
    levels = list(ORDERS)
    for seed in range(SEED, SEED + HISTORIES):
        ops, txns = txn_history(random.Random(seed), lists=False)
        level = levels[seed % len(levels)]
        if ops.outcome_is(Outcome.OK).any():
            finding = RwRegister(level).judge(transactions(ops, lists=False), deadline_ns(30))
            expected = "pass" if holds(level, txns, lists=False) else "fail"
            assert finding.verdict == expected, (seed, level, finding, txns)
