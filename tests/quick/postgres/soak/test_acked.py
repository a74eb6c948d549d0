"""Each validation compares the nodes' rows with the writes acknowledged so far."""

from __future__ import annotations

import json
from pathlib import Path

import numpy as np
import pytest

from outlast._internal.postgres.soak.acked import Acked, Mark
from outlast._internal.postgres.workloads.soak_rows import INSERT, UPDATE
from outlast._internal.results.history.op import NONE, Outcome
from outlast._internal.results.history.recorder import Recorder

FAR_NS = 10**15
BIG = 2**62
"""Hashes so large that sums of them do not fit 64 bits."""

Row = tuple[int, int, int, int, int]


class Table:
    """A recording, and the table as a node holds it. The clock starts at 1 s, and each op advances it by one step."""

    def __init__(self, folder: Path, half_rows: int = 16) -> None:
        self.recorder = Recorder(folder, clients=1, half_rows=half_rows)
        self.acked = Acked(folder)
        self.rows: dict[int, Row] = {}
        self.now_ns = 10**9
        self.newest_updated = 0

    def _record(self, function: str, value: int, outcome: Outcome, payload: object) -> None:
        self.recorder.invoke(0, self.recorder.function(function), value, self.now_ns)
        self.now_ns += 1000
        if outcome is Outcome.OK:
            self.recorder.attach(0, json.dumps(payload))
        self.recorder.complete(0, self.recorder.tag(outcome, "n1"), 0, self.now_ns)
        self.now_ns += 1000

    def insert(self, *, landed: bool = True, outcome: Outcome = Outcome.OK) -> int:
        row = max(self.rows, default=0) + 1
        number = 9 + row
        fixed, state = BIG + row, BIG - row
        if landed:
            self.rows[row] = (row, number, fixed, state, 0)
        self._record(INSERT, number, outcome, [row, str(fixed), str(state)])
        return row

    def update(self, *ids: int, outcome: Outcome = Outcome.OK) -> None:
        told = []
        for row in ids:
            _, number, fixed, before, _ = self.rows[row]
            self.rows[row] = (row, number, fixed, -BIG + row, self.now_ns)
            told.append([row, number, str(fixed), str(before), str(-BIG + row)])
        self.newest_updated = max(ids)
        self._record(UPDATE, NONE, outcome, told)

    def look(self, at_ns: int | None = None) -> list[str] | None:
        """Validate the table.

        Return None if the checksums match, or else the problems that the full comparison finds.
        """
        rows = [self.rows[row] for row in sorted(self.rows)]
        moment = Mark(max(self.rows, default=0), self.newest_updated, at_ns or self.now_ns)
        fixed = str(sum(row[2] for row in rows))
        state = str(sum(row[3] for row in rows if row[0] <= self.newest_updated))
        if self.acked.is_held(moment, len(rows), fixed, state):
            return None
        return self.acked.judge(moment, ("n1", "n2"), np.array(rows, dtype=np.int64).ravel())


@pytest.fixture
def table(tmp_path: Path) -> Table:
    made = Table(tmp_path / "soak-writer")
    for _ in range(30):
        made.insert()
    made.update(1, 2, 3, 4, 5)
    return made


def test_correct_rows_pass_repeated_validations(table: Table) -> None:
    assert table.look() is None
    for _ in range(5):
        for _ in range(7):
            table.insert()
        assert table.look() is None
    table.update(6, 7)
    assert table.look() is None


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({7: (7, -1, 5, BIG - 7, 0)}, "row 7 (write_batch_1-row_6) on n1, n2 has a different value"),
        ({7: None}, "row 7 (write_batch_1-row_6) on n1, n2 is missing"),
        ({2: (2, 11, BIG + 2, BIG - 2, 0)}, "row 2 (write_batch_1-row_1) on n1, n2 is missing a committed update"),
        ({31: (31, -1, 5, 5, 0)}, "row 31 (unrecognized value) on n1, n2 was not written by the workload"),
        ({30: None}, "row 30 (write_batch_3-row_9) on n1, n2 is missing"),
    ],
)  # fmt: skip
def test_a_changed_row_is_reported_at_the_next_validation(
    table: Table, change: dict[int, Row | None], words: str
) -> None:
    assert table.look() is None
    for row, held in change.items():
        table.rows.pop(row, None)
        if held is not None:
            table.rows[row] = held
    found = table.look()
    assert found is not None
    assert words in found[0]
    assert len(found) == 1
    again = table.look()
    assert again == found, "it is wrong for as long as it is so"


def test_a_change_hidden_by_a_later_update_is_reported_at_the_next_validation(table: Table) -> None:
    assert table.look() is None
    row, number, fixed, state, at_us = table.rows[6]
    table.rows[6] = (row, number, fixed, state + 1, at_us)
    table.update(6)
    found = table.look()
    assert found is not None
    assert "between its insert and its update" in found[0]


def test_an_operation_with_an_unknown_outcome_is_resolved_once(table: Table) -> None:
    table.insert(outcome=Outcome.INFO)
    table.insert(landed=False, outcome=Outcome.INFO)
    table.update(6, outcome=Outcome.INFO)
    assert table.look() == []
    assert table.look() is None
    for _ in range(40):
        table.insert()
    assert table.look() is None


def test_a_lost_row_whose_id_was_reused_is_reported(table: Table) -> None:
    table.insert()
    lost = table.rows.pop(31)
    table.recorder.invoke(0, table.recorder.function(INSERT), 99, table.now_ns)
    table.recorder.attach(0, json.dumps([31, "77", "78"]))
    table.recorder.complete(0, table.recorder.tag(Outcome.OK, "n2"), 0, table.now_ns + 1)
    table.now_ns += 1000
    table.rows[31] = (31, 99, 77, 78, 0)
    assert lost[1] == 40
    assert table.look() == ["row 31 (write_batch_4-row_0) is missing, and its ID was reused by another row"]


def test_a_write_acknowledged_after_the_validation_began_may_be_absent(table: Table) -> None:
    at_ns = table.now_ns
    table.insert(landed=False)
    assert table.look(at_ns) is None


def test_an_empty_table_has_no_problems(tmp_path: Path) -> None:
    assert not Table(tmp_path / "soak-writer").look()
