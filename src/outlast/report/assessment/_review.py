"""The review of the user's files, for a terminal and for the other reports."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from rich.console import Console

from outlast.history._review import ReviewItem
from outlast.report.assessment.wording import count, listed, sentence
from outlast.report.lines import Lines

_STYLES: Final = {"error": "bold red", "warning": "yellow", "note": "dim"}


def merged(review: Sequence[ReviewItem]) -> dict[ReviewItem, str]:
    """Merge identical review items, and map each one to a list of its locations."""
    places: dict[ReviewItem, list[str]] = {}
    for one in review:
        places.setdefault(replace(one, file="", line=None), []).append(
            f"{one.file}:{one.line}" if one.line else one.file
        )
    return {one: ", ".join(own) for one, own in places.items()}


def counted(review: Sequence[ReviewItem], *severities: str) -> str:
    """Return a count such as "1 error and 2 warnings", or "" if there is nothing to count."""
    numbers = Counter[str](one.severity for one in merged(review))
    return listed([count(numbers[name], name) for name in severities or _STYLES if numbers[name]])


def add_review(out: Lines, review: Sequence[ReviewItem], *, brief: bool = False) -> None:
    """Add the review's items to a terminal report.

    Args:
        brief: Whether to omit the notes, and the details of warnings.
    """
    shown = {one: places for one, places in merged(review).items() if not brief or one.severity != "note"}
    if shown:
        out.heading("Read from your files, without a lab")
    for one, places in shown.items():
        out.prose(f"{places}: {sentence(one.summary)}", lead=(f"{one.severity:8}", _STYLES[one.severity]))
        if not brief or one.severity == "error":
            out.prose(sentence(one.consequence), lead=(" " * 8, ""))
            out.prose(sentence(one.correction), lead=("   Fix  ", "dim"))


def print_review(console: Console, review: Sequence[ReviewItem]) -> None:
    """Print the review by itself."""
    out = Lines(console, 3, 0)
    out.prose(f"The review found {counted(review) or 'nothing'}.", "bold")
    add_review(out, review)
    out.print()
