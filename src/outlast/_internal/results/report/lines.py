"""Builds styled lines of output. Prose is wrapped if the output is a terminal. Commands and diffs are not wrapped."""

from __future__ import annotations

import re
import sys
import textwrap
from collections.abc import Iterable
from typing import Final

from rich.console import Console
from rich.segment import Segment, Segments
from rich.style import Style

from outlast._internal.results.report.advice import advice_parts
from outlast._internal.results.report.literal import literal

WIDTH_MAX: Final = 100
VERDICT_STYLES: Final = {
    "pass": "bold green",
    "fail": "bold red",
    "unknown": "bold yellow",
    "invalid": "bold magenta",
}
_TEXT_WIDTH_MIN: Final = 24
_NO_BREAK: Final = "\N{NO-BREAK SPACE}"

Span = tuple[str, str]
"""A piece of text and its style."""


class Lines:
    """Collects styled lines and prints their text literally, without markup.

    The lines are stored as Rich segments, because Rich's Text would expand the tabs in a diff.

    Args:
        indent: The number of columns before a label.
        label_width: The number of columns from the start of a label to its text.
    """

    def __init__(self, console: Console, indent: int = 2, label_width: int = 17) -> None:
        self._console, self._indent, self._label_width = console, indent, label_width
        self._segments: list[Segment] = []
        self.width = min(console.width, WIDTH_MAX) if console.is_terminal else sys.maxsize

    @property
    def height(self) -> int:
        return sum(segment.text == "\n" for segment in self._segments)

    @property
    def plain_text(self) -> str:
        return "".join(segment.text for segment in self._segments)

    def line(self, *spans: Span) -> None:
        """Add one line without wrapping it."""
        self._segments += [Segment(literal(text), Style.parse(style or "none")) for text, style in spans]
        self._segments.append(Segment.line())

    def prose(self, text: str, style: str = "", lead: Span = ("", "")) -> None:
        """Add wrapped text after the prefix ``lead``, with a hanging indent. Empty text adds nothing."""
        for row in wrap(text, self.width - len(lead[0])):
            self.line(lead, (row, style))
            lead = (" " * len(lead[0]), "")

    def verdict(self, verdict: str, headline: str, *below: Span) -> None:
        """Add a verdict in capitals followed by ``headline``. The ``below`` lines are indented under the headline."""
        lead = f"{verdict.upper()}  "
        self.prose(headline, "bold", (lead, VERDICT_STYLES.get(verdict, "dim")))
        for text, style in below:
            self.prose(text, style, (" " * len(lead), ""))

    def label(self, text: str) -> Span:
        """Return a label, indented and padded to the column at which its text starts."""
        return f"{' ' * self._indent}{text:<{self._label_width - 1}} ", "dim"

    def field(self, label: str, text: str, style: str = "") -> None:
        """Add prose after a label. Empty text adds nothing."""
        self.prose(text, style, self.label(label))

    def field_list(self, label: str, items: Iterable[str], style: str = "") -> None:
        """Add items after one label, each on a new line."""
        for item in items:
            self.field(label, item, style)
            label = ""

    def command(self, label: str, text: str) -> None:
        """Add a command or a path after a label, unwrapped. Empty text adds nothing.

        The continuation lines of a multi-line command are not indented, because a line break may be inside a
        quoted argument.
        """
        first, *others = text.split("\n")
        if text:
            self.line(self.label(label), (first, ""))
        for row in others:
            self.line((row, ""))

    def add_advice(self, label: str, advice: str) -> None:
        """Add advice after a label. Code in the advice is neither indented nor wrapped, so that it can be pasted."""
        for is_code, text in advice_parts(advice):
            if is_code:
                for row in text.split("\n"):
                    self.line((row, "cyan"))
            else:
                self.field(label, text)
                label = ""

    def heading(self, text: str) -> None:
        """Add an empty line and a heading."""
        self.line()
        self.prose(text, "bold")

    def print(self) -> None:
        """Print the lines collected so far, and clear them."""
        self._console.print(Segments(self._segments), soft_wrap=True, end="")
        self._segments = []


def wrap(text: str, width: int) -> list[str]:
    """Wrap text to ``width`` columns, breaking only at spaces. A word that is longer than that is not broken."""
    # Keep a number and its unit, such as "5.7 s", on one line, and --accept with its value.
    text = re.sub(r"(?<=\d) (?=m?s\b)|(?<=add --accept) ", _NO_BREAK, literal(" ".join(text.split())))
    rows = textwrap.wrap(text, max(width, _TEXT_WIDTH_MIN), break_long_words=False, break_on_hyphens=False)
    return [row.replace(_NO_BREAK, " ") for row in rows]
