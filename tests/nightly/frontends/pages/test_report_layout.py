"""The layout of a run's page in a real browser: the answer comes first, and nothing is cut off."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from histories import s
from pages import CHECKERS, partition_history, stored_run

from outlast._internal.results.checkers.base import Finding, Verdict, run_checker
from outlast._internal.results.checkers.causes.cause import Cause, QuotedLine, SettingChange
from outlast._internal.results.history.history import LogExcerpt
from outlast._internal.results.history.store import load_run
from outlast._internal.results.report.html import write_page

OpenPage = Callable[..., Any]

LIBRARY_MESSAGE = (
    "WARNING: Retrying (Retry(total=1)) after connection broken by urllib3.exceptions.ReadTimeoutError"
)
CAUSE = Cause(
    "asynchronous-replication",
    "Replication was asynchronous.",
    (QuotedLine(5.0, "pg-node-1", "manager", LIBRARY_MESSAGE),),
    change=SettingChange({"sync": "on"}, "Each commit waits for a standby."),
)
CUT_OFF_LABELS = """() => [...document.querySelectorAll('.words > span')].filter((part) => {
    const own = part.getBoundingClientRect(), frame = part.parentElement.getBoundingClientRect();
    return own.width > 0 && own.top < frame.bottom - 1 && own.right > frame.right + 1;
}).map((part) => part.textContent)"""
ROW_WIDTHS = """() => [...document.querySelectorAll('.figures dl')].flatMap((list) => {
    const rows = new Map();
    for (const tile of list.children) rows.set(tile.offsetTop, tile.getBoundingClientRect().right);
    return [...rows.values()].map((right) => right - list.getBoundingClientRect().right);
})"""


def failed_run_page(directory: Path, more_tiles: int = 0) -> Path:
    history = partition_history()
    history = replace(history, said=(LogExcerpt(s(5), "pg-node-1", "manager", LIBRARY_MESSAGE),))
    findings = [run_checker(checker, history, 30) for checker in CHECKERS]
    findings = [replace(one, cause=CAUSE) if one.name == "lost_writes" else one for one in findings]
    findings += [Finding(f"extra_{n}", Verdict.PASS, "", anomalies={"stale": 1}) for n in range(more_tiles)]
    run = stored_run(directory / "run", history, findings)
    write_page(directory / "run.html", [(load_run(run), run)])
    return directory / "run.html"


@pytest.fixture(scope="module")
def page_file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return failed_run_page(tmp_path_factory.mktemp("layout"))


def test_the_headline_the_tiles_and_the_timeline_are_on_the_first_screen(
    open_page: OpenPage, page_file: Path
) -> None:
    page = open_page(page_file)
    assert page.locator("h1").inner_text() == "Data loss: 150 committed writes are missing."
    boxes = [page.locator(part).first.bounding_box() for part in ("h1", ".figures", "#chart-run")]
    assert [box["y"] for box in boxes] == sorted(box["y"] for box in boxes)
    assert boxes[-1]["y"] + boxes[-1]["height"] <= 800


def test_the_cause_and_the_change_come_before_any_log_line(open_page: OpenPage, page_file: Path) -> None:
    page = open_page(page_file)
    cause = page.locator("#cause").inner_text()
    for text in ("Replication was asynchronous.", "Set sync=on.", "Each commit waits", "not been verified"):
        assert text in cause
    assert "outlast drill primary-partition --seed 7 --set sync=on" in cause
    assert page.locator("#cause").bounding_box()["y"] < page.locator("#logs").bounding_box()["y"]
    assert "urllib3" not in cause
    assert LIBRARY_MESSAGE in page.locator("#logs").inner_text()


def test_each_remainder_counts_all_lost_writes(open_page: OpenPage, page_file: Path) -> None:
    page = open_page(page_file)
    listed, proved = page.locator("#lost tbody tr").count(), page.locator(".check.fail .proof").count()
    assert f"and {150 - listed} more" in page.locator("#lost .remainder").text_content()
    assert f"and {150 - proved} more" in page.locator(".check.fail .remainder").text_content()


@pytest.mark.parametrize("more_tiles", [0, 1, 4])
def test_the_tiles_fill_every_row(open_page: OpenPage, tmp_path: Path, more_tiles: int) -> None:
    page = open_page(failed_run_page(tmp_path, more_tiles))
    assert page.locator(".figure.leading").count() == 3 + more_tiles
    for width in (1280, 900, 600, 390):
        page.set_viewport_size({"width": width, "height": 800})
        assert max(map(abs, page.evaluate(ROW_WIDTHS))) < 1, width


@pytest.mark.parametrize(("width", "scripts"), [(1280, True), (390, True), (390, False)])
def test_no_label_is_cut_off(open_page: OpenPage, page_file: Path, width: int, scripts: bool) -> None:
    page = open_page(page_file, width=width, java_script_enabled=scripts)
    assert page.evaluate(CUT_OFF_LABELS) == []


def test_a_label_that_is_wider_than_its_bar_is_placed_beside_it(open_page: OpenPage, page_file: Path) -> None:
    page = open_page(page_file, width=390)
    bar = page.locator("#chart-run .bar.loss")
    box, label = bar.bounding_box(), bar.get_by_text("150 writes lost").bounding_box()
    assert label["width"] > box["width"]
    assert (label["x"], label["y"]) == pytest.approx((box["x"] + box["width"], box["y"]), abs=1)
