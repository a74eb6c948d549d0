"""Terminal output beyond plain lines: tables, colours, and lines that are updated in place.

This is a separate module because importing Rich takes longer than most small commands need to run.
"""

from __future__ import annotations

import sys
from typing import Any, Final

from rich.console import Console, ConsoleOptions, Group, RenderableType, RenderResult
from rich.live import Live
from rich.segment import Segment
from rich.table import Table

from outlast._internal.frontends.cli.output import MANNER, log_line, say
from outlast._internal.postgres.builds.fetch_consent import CONFIRM
from outlast._internal.results.report.literal import literal_text

PLAIN_WIDTH: Final = 10_000
"""The line width for output to a file or a pipe. It is large enough that no table cell is wrapped."""


class _Unpadded:
    """Renders a table without trailing spaces."""

    def __init__(self, padded: Table) -> None:
        self._padded = padded

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for line in console.render_lines(self._padded, options, pad=False):
            while line and not line[-1].text.strip(" "):
                line.pop()
            if line:
                line[-1] = Segment(line[-1].text.rstrip(" "), line[-1].style)
            yield from line
            yield Segment.line()


class DataConsole(Console):
    """The console for stdout. It prints tables without trailing spaces."""

    def print(self, *objects: Any, **style: Any) -> None:
        super().print(*(_Unpadded(item) if isinstance(item, Table) else item for item in objects), **style)


class LogConsole(Console):
    """The console for stderr. It respects ``-q`` and ``--log-format``."""

    def print(self, *objects: Any, **style: Any) -> None:
        """Print a line as text or JSON. With ``-q``, only errors and their hints are printed."""
        text = " ".join(str(part) for part in objects)
        level, colon, message = text.partition(": ")
        is_error = colon != "" and level in ("error", "hint")
        if MANNER.as_json and (is_error or not MANNER.quiet):
            log_line(level if is_error else "info", message if is_error else text)
        elif is_error or not MANNER.quiet:
            super().print(*objects, **style)


OUT: Final = DataConsole(highlight=False, soft_wrap=True, width=None if sys.stdout.isatty() else PLAIN_WIDTH)
ERR: Final = LogConsole(stderr=True, highlight=False, soft_wrap=True)


class Reporter:
    """Reports the progress of a long operation: as one updating line on a terminal, and as plain lines otherwise."""

    def __init__(self, title: str, *, quiet: bool = False) -> None:
        self._title = title
        self._quiet = quiet or MANNER.quiet
        self._status = (
            None if self._quiet or MANNER.as_json or not ERR.is_terminal else ERR.status(literal_text(title))
        )
        self._words = ""
        self._below: RenderableType | None = None

    @property
    def is_live(self) -> bool:
        """Whether the output is updated in place."""
        return self._status is not None

    def show_below(self, body: RenderableType | None) -> None:
        """Replace what is shown below the progress line, or clear it with None. This works only on a terminal."""
        self._below = body
        self._draw()

    def _draw(self) -> None:
        if self._status is not None:
            line = literal_text(f"{self._title}: {self._words}")
            self._status.update(line if self._below is None else Group(line, self._below))

    def __enter__(self) -> Reporter:
        if self._status is not None:
            self._status.start()
        self._outer_confirm = CONFIRM.get()
        CONFIRM.set(self._confirm)
        return self

    def __exit__(self, *_error: object) -> None:
        CONFIRM.set(self._outer_confirm)
        if self._status is not None:
            self._status.stop()

    async def _confirm(self, question: str) -> bool:
        """Ask a yes-or-no question, and hide the progress line until it is answered."""
        from outlast._internal.frontends.cli.confirmation import (
            confirm,  # Imported here, because most commands ask no questions.
        )

        if self._status is not None:
            self._status.stop()
        try:
            return not MANNER.as_json and await confirm(question)
        finally:
            if self._status is not None:
                self._status.start()

    def __call__(self, message: str) -> None:
        """Report a progress message."""
        if self._quiet:
            return
        self._words = message
        if self._status is not None:
            self._draw()
        else:
            ERR.print(literal_text(f"{self._title}: {message}"))


class Watcher:
    """Shows a changing state. A terminal is updated in place; other output gets a new line for each change."""

    def __init__(self, console: Console = OUT) -> None:
        self._live = Live(console=console, auto_refresh=False) if console.is_terminal else None
        self._last = ""

    def __enter__(self) -> Watcher:
        if self._live is not None:
            self._live.start()
        return self

    def __exit__(self, *_error: object) -> None:
        if self._live is not None:
            self._live.stop()

    def __call__(self, headline: str, body: RenderableType, summary: str) -> None:
        """Show ``headline`` above ``body`` on a terminal.

        Without a terminal, print ``headline`` and ``summary`` on one line, unless that repeats the previous line.
        """
        if self._live is not None:
            self._live.update(Group(literal_text(headline), body), refresh=True)
        elif (line := f"{headline}; {summary}") != self._last:
            self._last = line
            say(line)


def table(*columns: str) -> Table:
    """Return an empty table in Outlast's standard style."""
    made = Table(box=None, pad_edge=False, header_style="bold")
    for column in columns:
        made.add_column(column, overflow="fold")
    return made
