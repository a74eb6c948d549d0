"""Prints the report of ``outlast matrix``, which runs drills on several combinations of cluster settings."""

from __future__ import annotations

from collections import Counter

from rich.console import Console
from rich.table import Table

from outlast._internal.base.wording import plural
from outlast._internal.results.report.lines import Lines
from outlast._internal.results.report.literal import literal_text
from outlast._internal.results.report.matrix_report import CellReport, MatrixReport
from outlast._internal.results.report.run_report import Number

_COUNTED = {"fail": "failed", "invalid": "invalid", "unknown": "unknown", "skipped": "skipped"}
_COLUMNS = (
    *("drill", "system", "profile", "sync", "verdict", "downtime (s)", "spread", "predicted (s)"),
    *("lost writes", "split brain (s)", "rejoin (s)", "notes"),
)


def print_matrix(console: Console, matrix: MatrixReport) -> None:
    """Print a matrix: its verdict, and a row for each combination."""
    verdicts = Counter(cell.verdict for cell in matrix.cells)
    counts = [f"{verdicts['pass']:,} of {plural(len(matrix.cells), 'combination')} passed"]
    counts += [f"{verdicts[verdict]:,} {word}" for verdict, word in _COUNTED.items() if verdicts[verdict]]
    out = Lines(console, indent=0, label_width=1)
    out.verdict(
        matrix.verdict,
        f"{', '.join(counts)} ({plural(matrix.runs, 'run')} each).",
        (
            "" if matrix.complete else "The matrix is incomplete: it ended before all combinations had run.",
            "",
        ),
        *((line, "") for line in (*matrix.fast_forward_lines, *matrix.version_lines)),
    )
    out.line()
    out.print()
    shown = Table(box=None, pad_edge=False, header_style="bold")
    for column in _COLUMNS:
        shown.add_column(column, overflow="fold")
    for cell in matrix.cells:
        shown.add_row(*(literal_text(text) for text in cell_columns(cell)))
    console.print(shown)
    out.line()
    out.command("Stored in:", matrix.store)
    out.command("Repeat:", matrix.replay)
    out.print()


def cell_columns(cell: CellReport) -> list[str]:
    """Return the table row for one combination of drill and cluster settings, as the text of each column."""
    figures = cell.figures
    outage, rejoin, model = figures.outage_s, figures.rejoin_s, figures.model
    over = "longer than predicted" if figures.within_model is False else ""
    return [
        *(cell.drill, cell.system, cell.profile, cell.sync, cell.verdict),
        "" if outage is None else _text(outage.median),
        "" if outage is None else outage.uncertainty(),
        "" if model is None else _text(model.outage_s),
        _text(figures.acked_lost),
        _text(figures.two_writers_s),
        "" if rejoin is None else f"{_text(rejoin.median)} ({rejoin.uncertainty()})",
        cell.reason or over,
    ]


def _text(value: Number | None) -> str:
    if not isinstance(value, float):
        return "" if value is None else f"{value:,}"
    return "<0.1" if 0 < value < 0.05 else f"{value:,.1f}"
