"""An assessment's page in a real browser: the answer comes first, and the user's text stays text."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from assessments import LOSS, SWITCHOVER, SYNC, SYNC_DIFF, TWO_WRITERS, failing_assessment, nine_hosts
from pages import serious

from outlast._internal.assess.report import html
from outlast._internal.results.history.assessment import ConfigChange, TimelineEvent

MARKUP = "</pre><img src=x>"
OVERLAPS = """() => {
  const boxes = [...document.querySelectorAll('.gauge, .gauge b')].map(bar => ['', bar.getBoundingClientRect()]);
  for (const section of document.querySelectorAll('#duties, #recovery tbody')) {
    const texts = document.createTreeWalker(section, NodeFilter.SHOW_TEXT), range = document.createRange();
    while (texts.nextNode()) {
      const text = texts.currentNode.data.trim();
      range.selectNode(texts.currentNode);
      if (text) boxes.push(...[...range.getClientRects()].map(box => [text, box]));
    }
  }
  const meet = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1
    && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 3;
  return boxes.filter(([text, a]) => text && boxes.some(([, b]) => a !== b && meet(a, b))).map(([text]) => text);
}"""
"""A script that returns each text of the tables that a bar or another text covers."""


def test_the_page_is_readable_on_a_desktop_and_a_phone(
    open_page: Callable[..., Any], axe: str, tmp_path: Path
) -> None:
    diff = f"{SYNC_DIFF}+# {MARKUP}\n"
    loss = replace(
        LOSS,
        summary=MARKUP,
        timeline=(*LOSS.timeline, TimelineEvent(40, MARKUP, MARKUP)),
        remedy=replace(SYNC, changes=(ConfigChange(MARKUP, diff, (MARKUP,)),)),
    )
    path = tmp_path / "page.html"
    path.write_text(html(failing_assessment(cluster=MARKUP, findings=(loss, TWO_WRITERS), ended="budget")))
    for width, scheme in ((1280, "light"), (390, "dark")):
        page = open_page(path, width=width, scheme=scheme)
        table = page.locator(".recovery").bounding_box()
        assert "lost committed writes" in page.locator("h1").inner_text()
        assert table["y"] + table["height"] <= page.viewport_size["height"]
        assert page.evaluate("document.documentElement.scrollWidth") <= width
        assert page.locator("img").count() == 0 and page.asked == [path.as_uri()]
        assert page.locator("#finding-1 pre").text_content() == diff
        assert page.locator("#finding-1 .rail .event").count() == len(loss.timeline)
        assert serious(page, axe) == []


def test_nothing_covers_the_text_of_the_tables(
    open_page: Callable[..., Any], axe: str, tmp_path: Path
) -> None:
    long_title = "The primary and a standby lose power together, and the standby that lags boots first " * 2
    healed = replace(SWITCHOVER, name="blip", title=long_title, outage_s=48.5, recovery_s=18.5, note="a note")
    assessment = failing_assessment(
        tested=(*failing_assessment().tested, healed),
        tested_with_fix=(replace(healed, outage_s=90.0),),
        coverage=nine_hosts(MARKUP),
    )
    path = tmp_path / "page.html"
    path.write_text(html(assessment))
    for width, scheme, media in (
        (1280, "light", "screen"),
        (740, "light", "screen"),
        (390, "dark", "screen"),
        (700, "light", "print"),
    ):
        page = open_page(path, width=width, scheme=scheme)
        page.emulate_media(media=media)
        assert page.evaluate(OVERLAPS) == []
        assert page.evaluate("document.documentElement.scrollWidth") <= width
        assert page.locator("#duties thead th").count() == 10 and page.locator("img").count() == 0
        assert serious(page, axe) == []
