"""Many clients on one object whose values repeat: where a plain search does not end, another method does."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pytest

from outlast._internal.results.checkers.base import worst
from outlast._internal.results.checkers.judge import judge
from outlast._internal.results.checkers.logs.total_queue import TotalQueue
from outlast._internal.results.history.formats.events import EventPairer
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.sketch import sketch
from outlast._internal.testing.simulated_objects import concurrent_history


@pytest.mark.parametrize(
    ("model", "processes", "values", "crashed", "method"),
    [
        ("register", 100, 100, 0.0, "sweep"),
        ("cas-register", 20, 5, 0.1, "searched"),
        ("multi-register", 20, 5, 0.0, "SAT solver"),
        ("queue", 30, 5, 0.0, "pairing"),
        ("queue", 5, 5, 0.1, "pairing"),
        ("kv", 50, None, 0.1, "order of appends"),
    ],
)
def test_a_highly_concurrent_history_is_decided_and_the_method_is_named(
    model: str, processes: int, values: int | None, crashed: float, method: str
) -> None:
    ops = concurrent_history(model, 1_000, processes=processes, values=values, crash_share=crashed)
    findings = judge(History(ops), model)
    assert {finding.verdict for finding in findings} == {"pass"}
    assert method in findings[-1].summary


@pytest.mark.parametrize(("model", "read"), [("multi-register", '"r"'), ("kv", "><")])
def test_a_stale_read_in_a_crowd_is_named(model: str, read: str) -> None:
    ops = concurrent_history(model, 600, processes=20, values=None)
    payload = list(ops.payload or ())
    reads = np.flatnonzero([(text or "").count(read) > 1 for text in payload])
    payload[reads[-1]] = payload[reads[len(reads) // 2]]
    (finding,) = judge(History(replace(ops, payload=payload)), model)
    assert finding.verdict == "fail"
    assert reads[-1] in finding.evidence[0].ops


@pytest.mark.parametrize("crashed", [0.0, 0.1])
def test_a_correct_queue_with_equal_elements_balances(crashed: float) -> None:
    for seed in range(100):
        ops = concurrent_history("queue", 100, processes=20, values=2, crash_share=crashed, seed=seed)
        assert TotalQueue().check(History(ops), 0).verdict == "pass", seed


@pytest.mark.parametrize(
    "history",
    [
        "0 does enqueue 1\n1 invoke dequeue\n0 does dequeue\n0 does enqueue 1\n0 does dequeue 1\n1 ok dequeue 1",
        "0 does enqueue\n0 does dequeue\n0 does drain []",
    ],
    ids=["a slow dequeue took the first of two equal elements", "nil is an element"],
)
def test_a_queue_may_be_empty_after_a_concurrent_dequeue_or_hold_nil(history: str) -> None:
    assert worst(finding.verdict for finding in judge(History(sketch(history)), "queue")) == "pass"


def test_pairs_on_a_stack_are_elements_and_not_keys() -> None:
    pairer = EventPairer()
    for f, asked, answer in (("push", [1, 1], [1, 1]), ("push", [2, 2], [2, 2]), ("pop", None, [1, 1])):
        pairer.invoke(0, f, None, asked)
        pairer.complete(0, Outcome.OK, answer)
    assert judge(History(pairer.ops()), "stack")[0].verdict == "fail"
