"""An assessment's page in a real browser: the answer comes first, and the user's text stays text."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from assessments import LOSS, SYNC, SYNC_DIFF, TWO_WRITERS, failing_assessment
from pages import serious

from outlast._internal.assess.report import html
from outlast._internal.results.history.assessment import ConfigChange, TimelineEvent

MARKUP = "</pre><img src=x>"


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
