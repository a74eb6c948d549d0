"""A campaign for a person at a terminal, from its report alone."""

from __future__ import annotations

from collections.abc import Iterator

from rich.console import Console
from rich.table import Table

from outlast.report.campaign_report import CampaignCell, CampaignReport
from outlast.report.literal import literal_text
from outlast.report.statistics import Comparison, Quantile, wilson

_COLUMNS = ("settings", "runs", "failed", "rate, 95 %", "outage s: half", "9 of 10", "longest", "")


def print_campaign(console: Console, campaign: CampaignReport) -> None:
    """Print a campaign."""
    console.print(campaign_table(campaign))
    for line in lines_below(campaign):
        console.print(literal_text(line))


def campaign_table(campaign: CampaignReport) -> Table:
    """Return a table with a line for each cell."""
    shown = Table(box=None, pad_edge=False, header_style="bold")
    for column in _COLUMNS:
        shown.add_column(column, overflow="fold")
    for cell in campaign.cells:
        shown.add_row(*(literal_text(text) for text in cell_columns(cell)))
    return shown


def cell_columns(cell: CampaignCell) -> list[str]:
    """Return what a table says of one cell, column by column."""
    outage = cell.outage_s
    remarks = {
        "more proved nothing": cell.runs - cell.counted,
        "had to be repeated": cell.repeated,
        "on a reused lab": cell.reused,
    }
    notes = [f"{count} {what}" for what, count in remarks.items() if count]
    notes += ["fast-forward"] if cell.fast_forward else []
    spread = ["", "", ""]
    if outage is not None:
        halves, most = outage.quantiles["p50"], outage.quantiles["p90"]
        spread = [_with_interval(halves), _with_interval(most), f"{outage.max:.1f}"]
    return [
        cell.settings or "as it is",
        str(cell.counted),
        str(cell.failed),
        rate_words(cell),
        *spread,
        cell.skipped or ", ".join(notes),
    ]


def rate_words(cell: CampaignCell) -> str:
    """Return how often a cell fails, with the interval: ``40 % (23–59)``."""
    if cell.rate is None:
        return ""
    low, high = wilson(cell.failed, cell.counted)
    return f"{cell.rate:.0%} ({100 * low:.0f}–{100 * high:.0f})".replace("%", " %")


def lines_below(campaign: CampaignReport) -> Iterator[str]:
    """Yield what stands below the table: failures by their kind, differences, where it is and how to repeat it."""
    for cell in campaign.cells:
        for group in cell.failures:
            yield f"{group.runs} × {group.signature}{' with ' if cell.settings else ''}{cell.settings}"
            yield f"    {group.reason}"
            yield f"    outlast report {group.store}"
            yield f"    {group.replay}"
    yield from map(str, campaign.fresh_repeats)
    yield from comparison_lines(campaign)
    yield f"{campaign.verdict.upper()}  {campaign.drill}"
    yield from (f"      {line}" for line in (*campaign.fast_forward_lines, *campaign.version_lines))
    yield f"  store  {campaign.store}"
    yield f"  repeat {campaign.replay}"


def comparison_lines(campaign: CampaignReport) -> Iterator[str]:
    """Yield where failures begin, and for each pair of cells a line on failures and one on outages."""
    for settings in campaign.first_bad:
        yield f"the first setting that failed: {settings}"
    for difference in campaign.differences:
        for what, found in (("failures", difference.rate), ("outages", difference.outage_s)):
            yield f"{difference.settings} against {difference.base}: {what} {_decided(found)}"


def _decided(found: Comparison) -> str:
    if found.is_shown:
        return f"differ (p = {found.p:.2g})"
    more = (
        ""
        if found.more_runs is None
        else f"; one as small as this would take {found.more_runs} more runs of each"
    )
    return f"show no difference (p = {found.p:.2g}){more}"


def _with_interval(quantile: Quantile) -> str:
    return f"{quantile.value:.1f} ({quantile.low:.1f}–{quantile.high:.1f})"
