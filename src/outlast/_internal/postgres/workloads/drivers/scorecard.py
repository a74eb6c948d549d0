"""Builds and prints a table that shows how each configuration of a PostgreSQL driver coped with each fault.

The scores come from the findings of runs of the ``drivers`` workload.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, cast

from rich.console import Console
from rich.table import Table

from outlast._internal.base.documents import JSON
from outlast._internal.postgres.workloads.drivers.checker import Reconnect, Score
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.literal import literal_text
from outlast._internal.results.report.run_report import RunReport
from outlast._internal.results.report.suite_report import MemberReport


@dataclass(frozen=True, slots=True)
class ScoreCell:
    """The result of one driver configuration under one fault. ``troubles`` describes its problems, worst first."""

    score: Score
    verdict: Verdict
    troubles: tuple[str, ...]

    @property
    def delay(self) -> str:
        """The time that the driver added to the outage; a lower bound if it had not recovered by the end."""
        return f"{'+' if self.score.recovered else '>'}{self.score.delay_s:.1f} s"


@dataclass(frozen=True, slots=True)
class Scorecard:
    """The results of all driver configurations under all faults.

    Attributes:
        runs: The run for each column, by fault name.
        rows: The cells, by driver configuration and then by fault name.
    """

    runs: Mapping[str, RunReport]
    rows: Mapping[str, Mapping[str, ScoreCell]]

    def to_document(self) -> list[JSON]:
        """Return one entry per cell."""
        return [
            {
                "fault": fault,
                "verdict": cell.verdict.value,
                "troubles": [*cell.troubles],
                **asdict(cell.score),
            }
            for cells in self.rows.values()
            for fault, cell in cells.items()
        ]


def scorecard(members: Sequence[MemberReport]) -> Scorecard:
    """Build the scorecard from a suite's tests that ran the ``drivers`` workload. It is empty if none did."""
    runs: dict[str, RunReport] = {}
    rows: dict[str, dict[str, ScoreCell]] = {}
    for run in (member for member in members if isinstance(member, RunReport)):
        fault = run.drill.removeprefix("drivers-")
        for check in (check for check in run.checks if check.name == Reconnect.name):
            runs[fault] = run
            for piece in (piece for piece in check.evidence if "score" in piece.details):
                score = Score(**cast(dict[str, Any], piece.details["score"]))
                rows.setdefault(score.setup, {})[fault] = _score_cell(score, cast(float, check.limit), run)
    return Scorecard(runs, dict(sorted(rows.items())))


def _score_cell(score: Score, limit_s: float, run: RunReport) -> ScoreCell:
    troubles = (*score.wrong_writes(), *score.delays(limit_s))
    if run.verdict is Verdict.INVALID and not score.wrong_writes():
        return ScoreCell(score, Verdict.INVALID, troubles)
    if troubles:
        return ScoreCell(score, Verdict.FAIL, troubles)
    return ScoreCell(score, Verdict.PASS if score.recovered else Verdict.UNKNOWN, ())


def print_scorecard(console: Console, card: Scorecard) -> None:
    """Print the table. A failed cell shows its worst problem, and a passed cell its delay."""
    table = Table(box=None, pad_edge=False)
    table.add_column("configuration", no_wrap=True)
    for fault in card.runs:
        table.add_column(literal_text(fault), overflow="fold")
    for setup, cells in card.rows.items():
        table.add_row(literal_text(setup), *(literal_text(*_brief(cells.get(fault))) for fault in card.runs))
    console.print(table)
    console.print(
        literal_text(
            "+N s: time that the driver could not write while the cluster was accepting writes", "dim"
        )
    )


def _brief(cell: ScoreCell | None) -> tuple[str, str]:
    if cell is None:
        return "skipped", "dim"
    if cell.verdict is Verdict.FAIL:
        return cell.troubles[0], "red"
    return (cell.delay, "green") if cell.verdict is Verdict.PASS else (cell.verdict.value, "yellow")
