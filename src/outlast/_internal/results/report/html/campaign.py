"""The HTML page of a campaign, which repeats a drill for several groups of settings (cells).

The page shows each cell's failure rate and downtime on shared scales, and the kinds of failure.
"""

from __future__ import annotations

from dataclasses import dataclass

from outlast._internal.results.report.campaign import cell_columns, comparison_lines
from outlast._internal.results.report.campaign_report import CampaignCell, CampaignReport
from outlast._internal.results.report.html.page import clock_words, render
from outlast._internal.results.report.statistics import wilson


@dataclass(frozen=True, slots=True)
class Strip:
    """A horizontal range bar with a marker inside it. All three positions are in percent of the scale's width."""

    low: float
    mark: float
    high: float


@dataclass(frozen=True, slots=True)
class CampaignRow:
    """The page's row for one cell, which is a group of runs with the same settings.

    Attributes:
        words: The text of each column, as in the terminal's table.
        rate: The failure rate with its confidence interval, or None if no run passed or failed.
        outage: The minimum, median and maximum downtime, or None if none was measured.
        ecdf: The distribution function of the downtime, as an SVG path in a box of 100 by 100.
    """

    cell: CampaignCell
    words: list[str]
    rate: Strip | None
    outage: Strip | None
    ecdf: str


def campaign_page(campaign: CampaignReport, *, live: bool = False) -> str:
    """Render a campaign's page. If ``live`` is set, the campaign is still running and the page reloads itself."""
    longest_s = (
        max((cell.outage_s.max for cell in campaign.cells if cell.outage_s is not None), default=0) or 1.0
    )
    return render(
        "campaign.html.j2",
        campaign=campaign,
        rows=[_row(cell, longest_s) for cell in campaign.cells],
        differences=list(comparison_lines(campaign)),
        live=live,
        began=clock_words(campaign.started),
    )


def _row(cell: CampaignCell, longest_s: float) -> CampaignRow:
    rate = outage = None
    steps = ""
    if cell.rate is not None:
        low, high = wilson(cell.failed, cell.counted)
        rate = Strip(*(round(100 * share, 2) for share in (low, cell.rate, high)))
    if cell.outage_s is not None:
        spread = cell.outage_s
        marks = (spread.min, spread.quantiles["p50"].value, spread.max)
        outage = Strip(*(round(100 * seconds / longest_s, 2) for seconds in marks))
        steps = "".join(
            f"H{100 * at_s / longest_s:.2f}V{100 * (1 - share):.2f}" for at_s, share in spread.ecdf
        )
    return CampaignRow(cell, cell_columns(cell), rate, outage, f"M0 100{steps}H100")
