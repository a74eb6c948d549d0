"""A report says why operations were not acknowledged."""

from __future__ import annotations

import io
from dataclasses import replace
from pathlib import Path

import numpy as np
from histories import Row, ops
from rich.console import Console

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import NEVER, Outcome
from outlast._internal.results.history.store import RunDocument
from outlast._internal.results.report.html.page import run_page
from outlast._internal.results.report.refusals import REASONS_MAX, refusals
from outlast._internal.results.report.run_report import run_report
from outlast._internal.results.report.terminal import print_run

READ_ONLY = "25006: cannot execute INSERT in a read-only transaction"
DOCUMENT = RunDocument(
    name="d", system="patroni", profile="fast", seed=7, replay="outlast drill d", started="", verdict="pass"
)


def history(*rows: tuple[float, Outcome, str]) -> History:
    made = ops([Row(number, at, outcome=outcome) for number, (at, outcome, _) in enumerate(rows)])
    names = tuple(sorted({text for _, _, text in rows if text}))
    codes = np.array([names.index(text) if text else -1 for _, _, text in rows], dtype=np.int32)
    return History(replace(made, error=codes, error_names=names), start_ns=NS_PER_S, end_ns=20 * NS_PER_S)


MANAGER_KILLED = history(
    (0.1, Outcome.OK, ""),
    (1.0, Outcome.FAIL, READ_ONLY),
    (2.5, Outcome.FAIL, READ_ONLY),
    (3.0, Outcome.INFO, "connection lost: server closed port 40123"),
    (4.0, Outcome.INFO, "connection lost: server closed port 40977"),
    (9.0, Outcome.FAIL, READ_ONLY),
)


def test_each_reason_has_its_count_and_time_range() -> None:
    assert [one.to_document() for one in refusals(MANAGER_KILLED)] == [
        {"outcome": "fail", "reason": READ_ONLY, "ops": 3, "first_s": 1.0, "last_s": 9.0},
        {
            "outcome": "info",
            "reason": "connection lost: server closed port …",
            "ops": 2,
            "first_s": 3.0,
            "last_s": 4.0,
        },
    ]


def test_reasons_appear_in_the_terminal_the_page_and_the_json() -> None:
    run = run_report(MANAGER_KILLED, DOCUMENT, Path("store"))
    out = io.StringIO()
    print_run(Console(file=out, width=200), run)
    assert f"3 operations failed (1.0–9.0 s): {READ_ONLY}" in out.getvalue()
    assert (
        "2 operations had an unknown outcome (3.0–4.0 s): connection lost: server closed port …"
        in out.getvalue()
    )
    assert READ_ONLY in run_page(MANAGER_KILLED, DOCUMENT, Path("store"))
    assert len(run.to_document()["refused"]) == 2  # type: ignore[arg-type]


def test_an_unanswered_operation_has_the_reason_no_response() -> None:
    asked = history((0.1, Outcome.OK, ""), (1.0, Outcome.INFO, ""))
    open_ops = replace(asked.ops, complete_ns=np.array([asked.ops.complete_ns[0], NEVER]))
    (found,) = refusals(replace(asked, ops=open_ops))
    assert found.reason == "no response before the workload ended"


def test_a_loopback_address_is_left_out() -> None:
    error = 'connection to server at "127.0.0.1", port 40123 failed: FATAL: shutting down'
    (found,) = refusals(history((1.0, Outcome.FAIL, error)))
    assert found.reason == "connection failed: FATAL: shutting down"


def test_rare_reasons_are_merged_into_one_line() -> None:
    words = [f"reason {'x' * number}" for number in range(1, 31)]
    found = refusals(history(*((number, Outcome.FAIL, word) for number, word in enumerate(words, start=1))))
    assert len(found) == REASONS_MAX + 1
    assert (found[-1].reason, found[-1].ops) == ("other reasons", 30 - REASONS_MAX)


def test_there_are_no_reasons_if_everything_was_acknowledged() -> None:
    assert refusals(history((0.1, Outcome.OK, ""))) == ()


def test_rare_reasons_keep_their_outcomes() -> None:
    common = [(1.0, Outcome.FAIL, "x" * length) for length in range(1, REASONS_MAX + 1)] * 2
    rare = [(2.0, Outcome.FAIL, "a"), (3.0, Outcome.FAIL, "b"), (4.0, Outcome.INFO, "c")]
    others = refusals(history(*common, *rare))[REASONS_MAX:]
    assert sorted((group.outcome, group.ops) for group in others) == [("fail", 2), ("info", 1)]
