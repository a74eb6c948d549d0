"""Fits a verdict and labelled items on a terminal of 80 by 24, with room for the prompt."""

from __future__ import annotations

import math
import re
import textwrap
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Literal

from rich.cells import cell_len
from rich.console import Console

from outlast._internal.assess.report.lead import split_sentences
from outlast._internal.results.report.lines import Lines, Span, wrap

WIDTH: Final = 80
HEIGHT_MAX: Final = 20
_LABEL_WIDTH: Final = 10
_TEXT_WIDTH: Final = WIDTH - _LABEL_WIDTH
_HEADLINE_ROWS: Final = 5
ESSENTIAL: Final = 0
USEFUL: Final = 1
OPTIONAL: Final = 2
"""The ranks of the items. If the summary is too long, the last item of the highest rank is dropped first."""

_ARGUMENT: Final = re.compile(r"""(?:--seed )?(?:[^\s'"]|'[^']*'|"[^"]*")+""")
"""Matches an argument as ``shlex.quote`` writes it. A seed stays with its option."""

_Row = tuple[Span, Span]


@dataclass(frozen=True, slots=True)
class SummaryItem:
    """A labelled text. Prose is cut after ``rows_max`` rows, but a path or a command stays whole."""

    label: str
    text: str
    rank: int = ESSENTIAL
    rows_max: int = 2
    kind: Literal["prose", "path", "command"] = "prose"
    style: str = ""


def print_fitted(console: Console, label: Span, headline: str, items: Sequence[SummaryItem]) -> None:
    """Print the verdict's label and the headline, and then as many of the items as fit. The last always stays."""
    out = Lines(console)
    out.line()
    indent = len(label[0])
    rows = _clip(headline, WIDTH - indent, _HEADLINE_ROWS)
    for row in rows:
        out.line(label, (row, "bold"))
        label = (" " * indent, "")
    out.line()
    for item in _drop_items(items, HEIGHT_MAX - len(rows) - 1):
        for spans in _draw(item):
            out.line(*spans)
    out.print()


def _drop_items(items: Sequence[SummaryItem], rows_max: int) -> list[SummaryItem]:
    kept = [item for item in items if item.text]
    while _measure(kept) > rows_max and len(kept) > 1:
        least_needed = max(range(len(kept) - 1), key=lambda index: (kept[index].rank, index))
        del kept[least_needed]
    return kept


def _draw(item: SummaryItem) -> list[_Row]:
    if item.kind == "prose":
        texts = _clip(_drop_sentences(item.text, item.rows_max), _TEXT_WIDTH, item.rows_max)
    else:
        texts = _break_command(item.text) if item.kind == "command" else [_shorten_path(item.text)]
    rows = []
    label = f"  {item.label}"
    for text in texts:
        indent = _LABEL_WIDTH
        if cell_len(text) > _TEXT_WIDTH:  # a path that must stay whole gets the full width
            indent = 0
            if label.strip():
                rows.append(((label, "dim"), ("", "")))
            label = ""
        rows.append(((label.ljust(indent), "dim"), (text, item.style)))
        label = ""
    return rows


def _measure(items: list[SummaryItem]) -> int:
    """Return the rows that items take on the screen, where a long path is wrapped."""
    widths = [cell_len(lead[0] + text[0]) for item in items for lead, text in _draw(item)]
    return sum(max(1, math.ceil(width / WIDTH)) for width in widths)


def _drop_sentences(text: str, rows_max: int) -> str:
    """Leave out the sentences that would be cut, if those before them fill all rows but one."""
    sentences = split_sentences(text)
    for kept in range(len(sentences) - 1, 0, -1):
        shorter = " ".join([*sentences[:kept], "…"])
        if (
            len(wrap(text, _TEXT_WIDTH)) > rows_max
            and rows_max - 1 <= len(wrap(shorter, _TEXT_WIDTH)) <= rows_max
        ):
            return shorter
    return text


def _clip(text: str, width: int, rows_max: int) -> list[str]:
    rows = [part for row in wrap(text, width) for part in textwrap.wrap(row, width, break_on_hyphens=False)]
    if len(rows) > rows_max:
        rows[rows_max - 1] = f"{textwrap.wrap(rows[rows_max - 1], width - 2, break_on_hyphens=False)[0]} …"
    return rows[:rows_max]


def _break_command(command: str) -> list[str]:
    """Break a long command between its arguments, so that it can still be pasted."""
    rows = [""]
    for argument in map(_shorten_path, _ARGUMENT.findall(command)):
        if rows[-1] and cell_len(f"{rows[-1]} {argument} \\") > _TEXT_WIDTH:
            rows[-1] += " \\"
            rows.append("")
        rows[-1] = f"{rows[-1]} {argument}".lstrip()
    return rows


def _shorten_path(path: str) -> str:
    """Write the home directory as ``~`` in a path that would not fit otherwise."""
    if len(path) > _TEXT_WIDTH and Path(path).is_relative_to(Path.home()):
        return f"~/{Path(path).relative_to(Path.home())}"
    return path
