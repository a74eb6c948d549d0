"""Lays out a table for a terminal."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from typing import Final

from outlast._internal.results.report.lines import Lines, Span, wrap
from outlast._internal.results.report.markdown import MarkdownLines

_GAP: Final = 2
_ROOM_MIN: Final = 20
_STACKED_INDENT: Final = 8


def add_columns(out: Lines, rows: Sequence[Sequence[Span]], wrapped: int = 0) -> None:
    """Add rows of equal length as aligned columns.

    Args:
        wrapped: The index of the column whose text is wrapped, so that the table fits the width.
    """
    if isinstance(out, MarkdownLines):
        out.table(rows)
        return
    widths = _widths(rows)
    room = out.width - (sum(widths) - widths[wrapped])
    words = [word for row in rows for word in row[wrapped][0].split()]
    if wrapped == 0 and room < min(widths[0] - _GAP, max([_ROOM_MIN, *map(len, words)])) and widths[1:]:
        _add_stacked(out, rows)
        return
    room = max(_ROOM_MIN, room)
    texts = [_fitted(row[wrapped][0], room) or [""] for row in rows]
    widths[wrapped] = max(len(line) for lines in texts for line in lines) + _GAP
    for row, (first, *rest) in zip(rows, texts, strict=True):
        style = row[wrapped][1]
        cells = [*row[:wrapped], (first, style), *row[wrapped + 1 :]]
        while len(cells) > 1 and not cells[-1][0]:
            cells.pop()
        padded = [(text.ljust(width), own) for (text, own), width in zip(cells[:-1], widths, strict=False)]
        out.line(*padded, cells[-1])
        for line in rest:
            out.line((" " * (sum(widths[:wrapped]) + _GAP), ""), (line, style))


def _add_stacked(out: Lines, rows: Sequence[Sequence[Span]]) -> None:
    """Give the first cell of each row its own line, with the other cells aligned beneath it."""
    widths = _widths(rows)[1:]
    indent = " " * max(_GAP, min(_STACKED_INDENT, out.width - sum(widths)))
    for first, *rest in rows:
        out.prose(*first)
        if len(indent) + sum(widths) - _GAP > out.width:
            out.prose("; ".join(text for text, _style in rest if text), lead=(indent, ""))
        elif any(text for text, _style in rest):
            padded = [(text.ljust(width), style) for (text, style), width in zip(rest, widths, strict=True)]
            out.line((indent, ""), *padded[:-1], rest[-1])


def table_width(rows: Sequence[Sequence[Span]]) -> int:
    """Return the width that rows need if nothing is wrapped."""
    return sum(_widths(rows)) - _GAP


def _widths(rows: Sequence[Sequence[Span]]) -> list[int]:
    return [max(len(text) for text, _ in column) + _GAP for column in zip(*rows, strict=True)]


def _fitted(text: str, room: int) -> list[str]:
    """Wrap text to ``room`` columns. A word that is too long, such as a failure's name, is broken too."""
    return [part for line in wrap(text, room) for part in textwrap.wrap(line, room)]
