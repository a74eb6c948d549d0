"""The HTML report of ``outlast matrix``, which runs drills on several systems with several timing profiles.

Each drill gets a table with a row for each system and a column for each profile. The cells show the measured and
the predicted downtime.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from outlast._internal.base.documents import JSON
from outlast._internal.base.wording import rounded_seconds
from outlast._internal.results.report.html.compare import StoredRun, comparison_values
from outlast._internal.results.report.html.page import clock_words, render
from outlast._internal.results.report.matrix_report import CellReport, MatrixReport
from outlast._internal.results.report.run_report import Number


@dataclass(frozen=True, slots=True)
class MatrixCell:
    """The results of one drill on one system with one timing profile.

    Attributes:
        reason: The cell's last error or reason to skip, or "".
        outage: The median downtime and its uncertainty, as text.
        low: The minimum downtime as a percentage of the longest measured or predicted downtime on the page, or None
            if there is no value. ``middle``, ``high`` and ``model`` are the median, maximum and predicted downtime
            on the same scale.
        over: Whether the longest downtime exceeded the prediction. It is False if a run was fast-forwarded.
    """

    profile: str
    verdict: str
    reason: str
    outage: str
    low: float | None
    middle: float | None
    high: float | None
    model: float | None
    model_words: str
    over: bool
    lost: JSON
    writers: JSON
    rejoin: str
    runs: JSON


@dataclass(frozen=True, slots=True)
class MatrixRow:
    """A row of a drill's table: one system, with a cell for each profile."""

    system: str
    sync: str
    cells: tuple[MatrixCell, ...]


@dataclass(frozen=True, slots=True)
class MatrixBlock:
    """The table for one drill, with a row for each system."""

    drill: str
    title: str
    rows: tuple[MatrixRow, ...]


def matrix_page(matrix: MatrixReport, runs: Sequence[StoredRun]) -> str:
    """Return the HTML report of an ``outlast matrix`` experiment.

    Args:
        runs: The matrix's runs that are still stored. The page compares them below the tables.
    """
    cells = matrix.cells
    outages = [cell.figures.outage_s.max for cell in cells if cell.figures.outage_s is not None]
    widest = max([*outages, *(_model_s(cell) or 0 for cell in cells), 1e-9])
    drills = list(dict.fromkeys((cell.drill, cell.title or "") for cell in cells))
    blocks = []
    for drill, title in drills:
        own = [cell for cell in cells if cell.drill == drill]
        systems = list(dict.fromkeys((cell.system, cell.sync) for cell in own))
        rows = [
            MatrixRow(
                system,
                sync,
                tuple(_cell(cell, widest) for cell in own if (cell.system, cell.sync) == (system, sync)),
            )
            for system, sync in systems
        ]
        blocks.append(MatrixBlock(drill, title, tuple(rows)))
    return render(
        "matrix.html.j2",
        matrix=matrix,
        blocks=blocks,
        profiles=matrix.profiles,
        began=clock_words(matrix.started),
        missing=sum(len(cell.figures.stores) for cell in cells) - len(runs),
        **(comparison_values(runs) if runs else {"runs": []}),
    )


def _cell(cell: CellReport, widest: float) -> MatrixCell:
    figures, model_s = cell.figures, _model_s(cell)
    outage, rejoin = figures.outage_s, figures.rejoin_s

    def place(value: float | None) -> float | None:
        return None if value is None else round(value / widest * 100, 2)

    text = "" if outage is None else f"{rounded_seconds(outage.median)} ({outage.uncertainty()})"
    return MatrixCell(
        profile=cell.profile,
        verdict=cell.verdict,
        reason=cell.reason or "",
        outage=text,
        low=place(None if outage is None else outage.min),
        middle=place(None if outage is None else outage.median),
        high=place(None if outage is None else outage.max),
        model=place(model_s),
        model_words="" if model_s is None else f"{model_s:g} s",
        over=figures.within_model is False,
        lost=figures.acked_lost,
        writers=figures.two_writers_s,
        rejoin="" if rejoin is None else f"{rejoin.median:.1f} s ({rejoin.uncertainty()})",
        runs=figures.runs,
    )


def _model_s(cell: CellReport) -> Number | None:
    return None if cell.figures.model is None else cell.figures.model.outage_s
