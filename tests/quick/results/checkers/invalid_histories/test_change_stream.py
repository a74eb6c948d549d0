"""The change stream checker finds each anomaly with its cause, and accepts what is allowed."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from outlast._internal.base.errors import HistoryError
from outlast._internal.postgres.workloads.cdc.checker import ChangeStream
from outlast._internal.results.checkers.base import Finding, Verdict, run_checker
from outlast._internal.results.history.changes import (
    CHANGES_FILE,
    RowDelivered,
    StreamBroke,
    StreamDrained,
    StreamEvent,
    StreamStarted,
    event_line,
    read_changes,
)
from outlast._internal.results.history.history import FinalRead, History
from outlast._internal.results.history.sketch import sketch
from outlast._internal.results.history.store import RunDocument, load_run, save_run

SERIAL = "0 does cdc 1\n0 does cdc 2\n0 does cdc 3"
FIRST = StreamStarted("old", 1, 50, 50, 50, True)
KEPT = StreamStarted("new", 2, 110, 110, 50, False)
END = StreamDrained(400)
Events = Sequence[StreamEvent | int]


def history(events: Events, writes: str = SERIAL, table: Sequence[int] = (1, 2, 3)) -> History:
    """Row n is written at LSN 100 n; the first on timeline 1, the others on timeline 2."""
    ops = sketch(writes)
    ops = replace(ops, lsn=ops.value * 100, timeline=np.minimum(ops.value, 2).astype(np.int32))
    changes = tuple(RowDelivered(one, one * 100 + 10) if isinstance(one, int) else one for one in events)
    return History(ops, final=FinalRead("new", 2, 400, 0, {"cdc": np.array(table)}, ()), changes=changes)


def judge(judged: History) -> Finding:
    return run_checker(ChangeStream(), judged, 10)


@pytest.mark.parametrize(
    ("events", "anomaly", "cause"),
    [
        ([1, replace(KEPT, slot_lsn=250, created=True), 3, END], "missed", "slot-gone"),
        ([1, replace(KEPT, slot_lsn=250), 3], "missed", "slot-ahead"),
        ([1, replace(KEPT, offset_lsn=250), 3, END], "missed", "offset-ahead"),
        ([1, replace(KEPT, offset_lsn=250, origin=True), 3, END], "missed", "origin-ahead"),
        ([1, 2, StreamBroke("55000", "invalidated")], "missed", "slot-invalidated"),
        ([1, KEPT, 2, END], "missed", "unexplained"),
        ([1, 3, replace(KEPT, slot_lsn=350, created=True), END], "missed", "unexplained"),
        ([1, KEPT, 1, 2, 3, END], "duplicated", "slot-behind"),
        ([1, 1, 2, 3, END], "duplicated", "unexplained"),
        ([1, 9, KEPT, 2, 3, END], "phantom", "ahead-of-standby"),
        ([1, KEPT, 2, 3, 9, END], "phantom", "unexplained"),
        ([1, KEPT, 3, 2, END], "reordered", "unexplained"),
    ],
)
def test_an_anomaly_is_found_with_its_cause(events: Events, anomaly: str, cause: str) -> None:
    finding = judge(history([FIRST, *events]))
    assert (finding.verdict, finding.anomalies) == (Verdict.FAIL, {anomaly: 1})
    assert [piece.details["cause"] for piece in finding.evidence] == [cause]


@pytest.mark.parametrize(
    ("writes", "rows", "table"),
    [
        pytest.param(SERIAL, [1, 2, 3], [1, 2, 3], id="all"),
        pytest.param("0 invoke cdc 1\n1 does cdc 2\n0 ok", [2, 1], [1, 2], id="concurrent"),
        pytest.param("0 maybe cdc 1\n1 does cdc 2", [2, 1], [1, 2], id="unknown-commits-late"),
        pytest.param("0 maybe cdc 1\n1 does cdc 2", [2], [1, 2], id="unknown-commits-after-the-end"),
        pytest.param(SERIAL, [2, 3], [2, 3], id="lost-by-the-database"),
    ],
)
def test_allowed_streams_pass(writes: str, rows: list[int], table: list[int]) -> None:
    assert judge(history([FIRST, *rows, END], writes, table)).verdict is Verdict.PASS


def test_a_consumer_that_is_only_behind_is_neither_passed_nor_failed() -> None:
    finding = judge(history([FIRST, 1, StreamBroke("", "timeout")]))
    assert finding.verdict is Verdict.UNKNOWN
    assert "2 rows behind at the end: timeout" in finding.summary


def test_a_run_without_a_consumer_is_invalid() -> None:
    assert judge(history([])).verdict is Verdict.INVALID


def test_a_stored_run_keeps_its_stream(tmp_path: Path) -> None:
    stored = history([FIRST, 1, StreamBroke("", "timeout"), END])
    save_run(tmp_path, stored, RunDocument("cdc", "patroni", "fast", 1, "", ""))
    assert load_run(tmp_path)[0].changes == stored.changes


def test_an_unfinished_last_line_is_ignored_and_a_damaged_one_is_refused(tmp_path: Path) -> None:
    (tmp_path / CHANGES_FILE).write_text(event_line(FIRST) + '{"event": "ro')
    assert read_changes(tmp_path) == (FIRST,)
    (tmp_path / CHANGES_FILE).write_text("[]\n")
    with pytest.raises(HistoryError, match=CHANGES_FILE):
        read_changes(tmp_path)
