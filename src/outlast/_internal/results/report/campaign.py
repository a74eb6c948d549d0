"""Prints the report of a campaign (repeated runs of a drill, with one or more sets of settings) on a terminal."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from rich.console import Console
from rich.table import Table

from outlast._internal.base.wording import plural
from outlast._internal.results.report.campaign_report import CampaignCell, CampaignReport
from outlast._internal.results.report.lines import Lines
from outlast._internal.results.report.literal import literal_text
from outlast._internal.results.report.statistics import Comparison, Quantile, wilson

_COLUMNS = (
    *("settings", "runs", "failed", "failure rate (95% CI)"),
    *("median downtime (s)", "p90 (s)", "max (s)", "notes"),
)


def print_campaign(console: Console, campaign: CampaignReport) -> None:
    """Print a campaign: its verdict, the table, each kind of failure, and the comparisons."""
    out = Lines(console)
    below = ((line, "") for line in (*campaign.fast_forward_lines, *campaign.version_lines))
    out.verdict(campaign.verdict, _headline(campaign), *below)
    out.line()
    out.print()
    console.print(campaign_table(campaign))
    for line in ("", *lines_below(campaign)):
        out.line((line, ""))
    out.print()


def _headline(campaign: CampaignReport) -> str:
    counted, failed = (sum(getattr(cell, key) for cell in campaign.cells) for key in ("counted", "failed"))
    others = sum(cell.runs for cell in campaign.cells) - counted
    if not counted:
        return f"No run of {campaign.drill} reached a pass or fail verdict."
    more = f"; {plural(others, 'more was', 'more were')} inconclusive" if others else ""
    return f"{failed:,} of {plural(counted, 'run')} of {campaign.drill} failed{more}."


def campaign_table(campaign: CampaignReport) -> Table:
    """Return a table with a row for each cell of the campaign, that is, each combination of settings."""
    shown = Table(box=None, pad_edge=False, header_style="bold")
    for column in _COLUMNS:
        shown.add_column(column, overflow="fold")
    for cell in campaign.cells:
        shown.add_row(*(literal_text(text) for text in cell_columns(cell)))
    return shown


def cell_columns(cell: CampaignCell) -> list[str]:
    """Return the table row for one combination of settings, as the text of each column."""
    outage = cell.outage_s
    remarks = {
        "more inconclusive": cell.runs - cell.counted,
        "retried": cell.repeated,
        "on a reused lab": cell.reused,
    }
    notes = [f"{count} {what}" for what, count in remarks.items() if count]
    notes += ["fast-forward"] if cell.fast_forward else []
    notes += [f"last run: {cell.last_error}"] if cell.last_error else []
    spread = ["", "", ""]
    if outage is not None:
        halves, most = outage.quantiles["p50"], outage.quantiles["p90"]
        spread = [_with_interval(halves), _with_interval(most), f"{outage.max:.1f}"]
    return [
        cell.settings or "defaults",
        str(cell.counted),
        str(cell.failed),
        rate_words(cell),
        *spread,
        cell.skipped or ", ".join(notes),
    ]


def rate_words(cell: CampaignCell) -> str:
    """Format the failure rate of one combination of settings with its confidence interval: ``40% (23–59%)``."""
    if cell.rate is None:
        return ""
    low, high = wilson(cell.failed, cell.counted)
    return f"{cell.rate:.0%} ({100 * low:.0f}–{high:.0%})"


def lines_below(campaign: CampaignReport) -> Iterator[str]:
    """Yield the lines below the table: each kind of failure, the comparisons, and how to repeat the campaign."""
    for cell in campaign.cells:
        for group in cell.failures:
            settings = f" with {cell.settings}" if cell.settings else ""
            yield f"{plural(group.runs, 'run')}{settings} failed: {group.signature}"
            yield f"  First failure  {group.reason}"
            yield f"  Full report    outlast report {shlex.quote(group.store)}"
            yield f"  Repeat         {group.replay}"
            yield ""
    repeats = (*campaign.inconclusive_attempts, *campaign.fresh_repeats)
    if findings := [*map(str, repeats), *comparison_lines(campaign)]:
        yield from (*findings, "")
    yield f"Stored in: {campaign.store}"
    yield f"Repeat: {campaign.replay}"


def comparison_lines(campaign: CampaignReport) -> Iterator[str]:
    """Yield the settings at which a drill began to fail, and how failure rate and downtime differ by settings."""
    for settings in campaign.first_bad:
        yield f"First setting that failed: {settings}"
    for difference in campaign.differences:
        for what, found in (("failure rates", difference.rate), ("downtimes", difference.outage_s)):
            yield f"{difference.settings} compared with {difference.base}: {what} {_decided(found)}"


def _decided(found: Comparison) -> str:
    if found.is_shown:
        return f"differ significantly (p = {found.p:.2g})"
    more = (
        ""
        if found.more_runs is None
        else f"; confirming a difference this small would take {plural(found.more_runs, 'more run')} of each"
    )
    return f"do not differ significantly (p = {found.p:.2g}){more}"


def _with_interval(quantile: Quantile) -> str:
    return f"{quantile.value:.1f} ({quantile.low:.1f}–{quantile.high:.1f})"
