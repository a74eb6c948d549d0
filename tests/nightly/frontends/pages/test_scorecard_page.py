"""The driver scorecard in a real browser."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path
from typing import Any

from reports import run_of

from outlast._internal.postgres.workloads.drivers.checker import Reconnect, Score
from outlast._internal.postgres.workloads.drivers.scorecard_page import write_scorecard_page
from outlast._internal.results.checkers.base import Evidence, Verdict
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.suite_report import SuiteReport


def test_a_cell_shows_the_downtime_that_the_driver_added(
    open_page: Callable[..., Any], tmp_path: Path
) -> None:
    score = Score("libpq-hardened", 1200, 22.0, 0.4, True, 0, 0.0, {}, 0, 0, 0, 0)
    evidence = (Evidence("", (), {"score": asdict(score)}),)
    run = run_of(
        "drivers-crash", "pass", CheckResult(Reconnect.name, Verdict.PASS, "", 0.4, 5.0, evidence=evidence)
    )
    suite = SuiteReport(
        "drivers",
        "",
        "patroni",
        Verdict.PASS,
        None,
        7,
        "outlast suite drivers",
        "20260102T030405Z",
        60.0,
        (run,),
    )
    write_scorecard_page(tmp_path / "page.html", suite, {})
    page = open_page(tmp_path / "page.html", width=390)
    cell = page.locator(".scores td").text_content()
    assert "+0.4 s" in cell and "1,200 orders acknowledged" in cell
    assert page.evaluate("document.documentElement.scrollWidth") <= 390
