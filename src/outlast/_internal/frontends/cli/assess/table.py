"""Shows an assessment's progress: one table on a terminal, and a line for each event elsewhere."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from typing import Final

from rich.console import Group
from rich.live import Live
from rich.table import Column, Table

from outlast._internal.assess.report.headline import early_verdict, print_early_verdict
from outlast._internal.assess.runner import PlanRunner
from outlast._internal.assess.status import TrialStatus
from outlast._internal.frontends.cli.console import ERR, OUT
from outlast._internal.frontends.cli.output import MANNER
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.report.literal import literal_text

_STYLES: Final = {"running": "cyan", "found": "red", "unknown": "yellow", "passed": "green", "queued": "dim"}
"""The style of each state. If the terminal is too short for all rows, the states listed first here are kept."""
_REFRESH_S: Final = 1.0


class AssessProgress:
    """Displays an assessment's progress. Call the instance with each progress message."""

    def __init__(self) -> None:
        self._live: Live | None = None

    def __call__(self, message: str) -> None:
        if self._live is None:
            ERR.print(literal_text(f"assess: {message}"))

    def show_verdict(self, assessment: Assessment, *, as_json: bool) -> None:
        """Print the verdict before the assessment has finished. ``as_json`` sends it to stderr; ``-q`` hides it."""
        if self._live is not None:
            # Clear the table first. Otherwise its next refresh would erase the lines printed here.
            self._live.update("", refresh=True)
        if as_json or MANNER.quiet:
            ERR.print(literal_text(early_verdict(assessment)))
        else:
            print_early_verdict(OUT, assessment)

    @contextlib.asynccontextmanager
    async def table(self, runner: PlanRunner) -> AsyncIterator[None]:
        """On a terminal, show the table during a ``with`` block, and stop printing the progress messages."""
        if MANNER.quiet or MANNER.as_json or not ERR.is_interactive:
            yield
            return

        async def refresh(live: Live) -> None:
            while True:
                live.update(drawn(runner.headline(), runner.statuses(), ERR.height), refresh=True)
                await asyncio.sleep(_REFRESH_S)

        with Live(console=ERR, auto_refresh=False, transient=True, redirect_stdout=False) as live:
            self._live = live
            task = asyncio.create_task(refresh(live))
            try:
                yield
            finally:
                await stop_polling(task)


def _time_left(row: TrialStatus) -> str:
    if row.left_s is None:
        return ""
    return f"{row.left_s:.0f} s" if row.left_s >= 1 else "late"


def drawn(headline: str, rows: Sequence[TrialStatus], height: int) -> Group:
    """Render the table, and omit rows as needed to fit a terminal of ``height`` lines."""
    kept = sorted(rows, key=lambda row: list(_STYLES).index(row.state))[: max(1, height - 4)]
    table = Table(
        Column("State", no_wrap=True, min_width=14, max_width=24),
        Column("Left", no_wrap=True, justify="right", min_width=5),
        Column("Failure", no_wrap=True, ratio=1),
        box=None,
        pad_edge=False,
        expand=True,
    )
    for row in rows:
        if row in kept:
            table.add_row(row.text, _time_left(row), literal_text(row.label), style=_STYLES[row.state])
    hidden = [f"and {len(rows) - len(kept)} more"] if len(rows) > len(kept) else []
    return Group(literal_text(f"assess: {headline}"), table, *hidden)
