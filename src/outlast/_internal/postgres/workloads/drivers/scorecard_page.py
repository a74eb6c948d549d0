"""Renders the driver scorecard as HTML: how each PostgreSQL driver coped with each fault, and with which settings."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from outlast._internal.postgres.workloads.drivers.scorecard import scorecard
from outlast._internal.results.report.html.page import clock_words, render
from outlast._internal.results.report.html.write import write_html
from outlast._internal.results.report.suite_report import CodeCheckReport, SkippedReport, SuiteReport


def scorecard_page(suite: SuiteReport, snippets: Mapping[str, Mapping[str, str]]) -> str:
    """Return the HTML page for the ``drivers`` suite.

    ``snippets`` holds the source code of driver configurations, by driver name and then by configuration name.
    """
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
    """Write the scorecard page to ``path``. Raises ConfigError if the file cannot be written."""
    write_html(path, scorecard_page(suite, snippets))
