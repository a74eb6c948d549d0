"""A campaign's page in a real browser: the bars match the figures, and user text is never executed."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from pages import serious

from outlast._internal.results.history.campaigns import CampaignPlan, CampaignRun, CampaignStore
from outlast._internal.results.report.campaign_report import campaign_report
from outlast._internal.results.report.html import write_campaign_page

HOSTILE = "<img src=x onerror=window.bad=1>"


def test_bars_show_rates_and_outages(open_page: Callable[..., Any], axe: str, tmp_path: Path) -> None:
    cells = (("sync=on",), ("sync=off",))
    plan = CampaignPlan("x", cells, ("drill", "x"), 7, "outlast campaign x", "20260102T030405Z", "")
    runs = [CampaignRun("sync=on", number, number, "pass", outage_s=20.0 + number) for number in range(5)]
    runs += [
        CampaignRun("sync=off", number, number, "fail", signature="lost", reason=HOSTILE)
        for number in range(5)
    ]
    write_campaign_page(tmp_path / "page.html", campaign_report(CampaignStore(tmp_path, plan, runs)))
    page = open_page(tmp_path / "page.html")
    assert "5 of 10 runs failed" in page.locator(".result").inner_text()
    always = page.locator(".cells tr").nth(2)
    strip, mark = (always.locator(name).bounding_box() for name in (".strip", ".median"))
    assert mark["x"] == pytest.approx(strip["x"] + strip["width"], abs=3)
    outage = page.locator(".cells tr").nth(1).locator("td").nth(1)
    assert outage.inner_text().startswith("22.0 (")
    strip, mark = (outage.locator(name).bounding_box() for name in (".strip", ".median"))
    assert mark["x"] == pytest.approx(strip["x"] + strip["width"] * 22 / 24, abs=3)
    assert outage.locator(".ecdf path").get_attribute("d").startswith("M0 100H83.33V80.00H87.50V60.00")
    assert HOSTILE in page.locator("main").inner_text() and page.evaluate("window.bad") is None
    assert serious(page, axe) == []
    page = open_page(tmp_path / "page.html", width=390)
    assert page.evaluate("document.documentElement.scrollWidth") <= 390
