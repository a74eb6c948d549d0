"""A matrix's figures and its document, without a cluster."""

from __future__ import annotations

import asyncio
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
from reports import run_of

from outlast._internal.base.errors import (
    ClusterError,
    HistoryError,
    HostError,
    OutlastError,
    TooBusyError,
    UnavailableError,
)
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.campaigns import matrix as matrices
from outlast._internal.experiments.campaigns.matrix import MatrixPlan, figure_range, run_matrix, summarise
from outlast._internal.results.history.matrices import FILE, load_matrix, save_matrix
from outlast._internal.results.report.matrix import cell_columns
from outlast._internal.results.report.matrix_report import CellFigures, CellReport, FigureRange, MatrixReport
from outlast._internal.results.report.run_report import RunReport


def run(outage_s: float, lost: int = 0, rejoin_s: float | None = 1.0) -> RunReport:
    return run_of("x", "pass", outage_s=outage_s, rejoin_s=rejoin_s, acked_lost=lost)


def cell(figures: CellFigures, verdict: str = "pass", reason: str | None = None) -> CellReport:
    return CellReport("patroni", "fast", "x", "X", "on", verdict, reason, figures)


def matrix(*cells: CellReport) -> MatrixReport:
    return MatrixReport("m", "pass", True, ("patroni",), ("fast",), ("x",), 1, 7, "outlast matrix", "m", "now", 1.5,
                        cells, [run(4.0).to_document()])  # fmt: skip


def test_a_cell_has_the_median_the_spread_and_the_worst() -> None:
    figures = summarise([run(4.0), run(9.0, lost=2), run(5.0, rejoin_s=None)])
    assert figures.outage_s == FigureRange(5.0, 4.0, 9.0, (4.0, 9.0, 5.0))
    assert (figures.runs, figures.acked, figures.acked_lost, figures.within_model) == (3, 300, 2, True)
    assert figures.rejoin_s is not None
    assert figures.rejoin_s.values == (1.0, 1.0)


def test_one_outage_longer_than_predicted_flags_the_cell() -> None:
    figures = summarise([run(4.0), run(10.5)])
    assert figures.within_model is False
    assert cell_columns(cell(figures))[-1] == "longer than predicted"


def test_a_cell_that_never_ran_has_no_figures_and_says_why() -> None:
    figures = summarise([])
    assert (figures.outage_s, figures.model, figures.within_model) == (None, None, None)
    assert cell_columns(cell(figures, "skipped", "no pgpool"))[-1] == "no pgpool"
    assert figure_range([]) is None


def test_a_stored_matrix_round_trips_and_other_documents_are_rejected(tmp_path: Path) -> None:
    report = matrix(cell(summarise([run(4.0)])), cell(summarise([]), "skipped", "no pgpool"))
    save_matrix(tmp_path, report.to_document())
    assert MatrixReport.from_document(load_matrix(tmp_path)) == report
    for text in ("", "[]", '{"format": "outlast-run"}', '{"format": "outlast-matrix", "version": 1}'):
        (tmp_path / FILE).write_text(text)
        with pytest.raises(HistoryError, match=FILE):
            load_matrix(tmp_path)


@pytest.mark.parametrize(
    ("runs", "said"),
    [(1, "1 run"), (5, "5 runs: 1.00–5.00"), (6, "95% CI: 1.00–6.00"), (100, "95% CI: 40.00–61.00")],
)
def test_a_median_is_shown_with_its_range_or_confidence_interval(runs: int, said: str) -> None:
    assert said in cell_columns(cell(summarise([run(float(seconds)) for seconds in range(1, runs + 1)])))


@pytest.mark.parametrize(
    ("kind", "verdict"),
    [
        (ClusterError, "fail"),
        (TooBusyError, "invalid"),
        (HostError, "unknown"),
        (UnavailableError, "skipped"),
    ],
)
async def test_only_an_error_of_the_cluster_fails_a_cell(
    kind: type[OutlastError], verdict: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def end(*_arguments: object) -> None:
        raise kind("it ended")

    monkeypatch.setattr(matrices, "plan_requested", end)
    plan = MatrixPlan(["patroni"], ["fast"], ["switchover"], 2)
    report = await run_matrix(plan, RunRequest(1, new_folder=lambda _name: tmp_path))
    assert [(one.verdict, one.reason) for one in report.cells] == [(verdict, "it ended")]
    assert report.complete


@pytest.mark.parametrize(("seen", "verdict"), [("pass", "unknown"), ("fail", "fail")])
@pytest.mark.parametrize("runs", [1, 2])
async def test_an_interrupted_matrix_keeps_a_failure_and_never_passes(
    seen, verdict, runs, tmp_path, monkeypatch
):
    results = [Mock(report=lambda: run_of("x", seen)), asyncio.CancelledError]
    monkeypatch.setattr(matrices, "run_drill", AsyncMock(side_effect=results))
    monkeypatch.setattr(matrices, "prepare_drill", Mock())
    monkeypatch.setattr(RunRequest, "cluster", Mock(return_value=nullcontext()))
    plan = MatrixPlan(["patroni"], ["fast", "default"], ["switchover"], runs)
    report = await run_matrix(plan, RunRequest(1, new_folder=lambda _name: tmp_path))
    assert (report.verdict, report.complete) == (verdict, False)
    assert load_matrix(tmp_path)["verdict"] == verdict


async def test_an_expired_token_makes_a_cell_invalid(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def end(*_arguments: object) -> None:
        error = UnavailableError("the token expired")
        error.is_skippable = False
        raise error

    monkeypatch.setattr(matrices, "plan_requested", end)
    plan = MatrixPlan(["patroni"], ["fast"], ["switchover"], 2)
    report = await run_matrix(plan, RunRequest(1, new_folder=lambda _name: tmp_path))
    assert [(one.verdict, one.reason) for one in report.cells] == [("invalid", "the token expired")]
