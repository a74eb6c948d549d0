"""A run's page explains its marks, and why figures that look alike differ."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
from histories import Story, fault, refused, s, steady
from pages import partition_history, stored_run

from outlast._internal.drill.run.cause_rules import rules_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.operator_actions import OperatorAction
from outlast._internal.results.history.store import load_run
from outlast._internal.results.report.html import page_of
from outlast._internal.results.report.html.series import op_times, series


def text_of(history: History, tmp_path: Path) -> str:
    folder = stored_run(tmp_path / "run", history)
    return re.sub(r"<[^>]+>", "", page_of([(load_run(folder), folder)]).partition("<main")[2])


def test_probes_are_drawn_only_if_they_were_lost() -> None:
    application, kept, lost = steady(0, 1), steady(0, 1, start=100), steady(0, 0.3, start=200)
    rows = [*application, *kept, *lost, *refused(0, 1)]
    history = Story(rows, values=[row.value for row in (*application, *kept)]).history()
    ops = replace(history.ops, process=(history.ops.value >= 100).astype(np.int32), probes=(1,))
    drawn = series(op_times(replace(history, ops=ops)), 0.0, 1.0, 1.0)
    assert (drawn.kept[0], drawn.lost[0], drawn.refused[0]) == (10, 3, 0)


def test_lost_writes_are_divided_at_the_start_of_the_split_brain(tmp_path: Path) -> None:
    new = steady(1.95, 4.95, start=100, node="n2", timeline=2)
    history = Story([*steady(0, 4), *new], values=[*range(15), *(row.value for row in new)]).history()
    text = text_of(history, tmp_path)
    assert "Of these, 20 fell in the split brain, and 5 came before" in text
    assert "n1 accepted writes after it had been replaced, and " in text
    assert re.search("Applies to *the data loss and the split brain", text)


def test_the_key_explains_the_marks_that_the_chart_has(tmp_path: Path) -> None:
    text = text_of(partition_history(), tmp_path)
    assert "no leader" in text and "(down, starting, stopping or cut off)" in text
    assert "the workload ended at 16.0 s" in text
    assert "fault without effect" not in text and "test operations" not in text


def test_a_fault_names_its_process_and_a_note_names_the_operator_action(tmp_path: Path) -> None:
    kill = replace(fault(2, "process_kill"), params={"process": "manager"})
    action = OperatorAction(s(4), "start", "n1", "started patroni")
    history = replace(Story(steady(0, 5), faults=[kill]).history(), operator_actions=(action,))
    text = text_of(history, tmp_path)
    assert "process_kill (manager)" in text
    assert "Outlast acted as the operator: at 4.0 s on n1, it started patroni." in text


@pytest.mark.parametrize(
    ("system", "own"),
    [
        ("patroni", "synchronous_mode|synchronous_node_count"),
        ("pg_auto_failover", "replication-quorum|number-sync-standbys"),
        ("repmgr", "synchronous_standby_names"),
        ("pgpool", "synchronous_standby_names"),
        ("streaming", "synchronous_standby_names"),
    ],
)
def test_advice_on_synchronous_replication_names_the_systems_own_setting(system: str, own: str) -> None:
    advice = [
        str(rule.remedy)
        for rule in rules_of(system)
        if {"sync", "sync_standbys"} & set(rule.changes) or "sync=" in str(rule.remedy)
    ]
    assert advice
    assert [text for text in advice if not re.search(own, text)] == []
