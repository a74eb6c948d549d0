"""The driver scorecard as a page, with the settings that each program ran with."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from outlast.plugins.postgres.workloads.drivers.scorecard import scorecard
from outlast.report.html.page import clock_words, render
from outlast.report.html.write import write_html
from outlast.report.suite_report import CodeCheckReport, SkippedReport, SuiteReport


def scorecard_page(suite: SuiteReport, snippets: Mapping[str, Mapping[str, str]]) -> str:
    """Return the page of the suite ``drivers``. snippets: source code by driver and settings."""
    card = scorecard(suite.members)
    drivers = [
        member for member in suite.members if isinstance(member, CodeCheckReport) and member.drill in snippets
    ]
    return render(
        "scorecard.html.j2",
        suite=suite,
        card=card,
        drivers=[driver for driver in drivers if any(name.startswith(driver.drill) for name in card.rows)],
        snippets=snippets,
        skipped=[member for member in suite.members if isinstance(member, SkippedReport)],
        ran=[member for member in suite.members if not isinstance(member, SkippedReport)],
        began=clock_words(suite.started),
    )


def write_scorecard_page(path: Path, suite: SuiteReport, snippets: Mapping[str, Mapping[str, str]]) -> None:
    """Write that page. Raises ConfigError naming the file that cannot be written."""
    write_html(path, scorecard_page(suite, snippets))
