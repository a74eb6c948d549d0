"""Formats the review of the user's configuration files, for a terminal and for use in other reports."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from rich.console import Console

from outlast._internal.base.wording import joined, plural, sentence
from outlast._internal.results.history.review import FileReviews, ReviewItem
from outlast._internal.results.report.lines import Lines

_HEADING: Final = "Found by the review, without a lab"
_FILES_SHOWN: Final = 6
_STYLES: Final = {"error": "bold red", "warning": "yellow", "note": "dim"}


def merged(review: Sequence[ReviewItem]) -> dict[ReviewItem, str]:
    """Merge the review items that differ only in their location. Map each item to its comma-separated locations."""
    places: dict[ReviewItem, list[str]] = {}
    for item in review:
        place = f"{item.file}:{item.line}" if item.line else item.file
        places.setdefault(replace(item, file="", line=None), []).append(place)
    return {item: ", ".join(dict.fromkeys(own)) for item, own in places.items()}


def first_place(places: str) -> str:
    """Shorten a list of locations from ``merged``, for example to "a.yml:3 and 2 other places"."""
    first, *others = places.split(", ")
    return f"{first} and {plural(len(others), 'other place')}" if others else first


def counted(review: Sequence[ReviewItem], *severities: str) -> str:
    """Return a count such as "1 error and 2 warnings", or "" if there is nothing to count."""
    numbers = Counter[str](item.severity for item in merged(review))
    return joined([plural(numbers[name], name) for name in severities or _STYLES if numbers[name]])


def add_review(out: Lines, review: Sequence[ReviewItem], *, heading: str = _HEADING) -> None:
    """Add the review's items to a terminal report."""
    shown = merged(review)
    specific = {item: places for item, places in shown.items() if not item.is_trade_off}
    if specific and heading:
        out.heading(heading)
    for item, places in specific.items():
        lead = (f"{item.severity:8}", _STYLES[item.severity])
        out.prose(f"{places}: {sentence(item.summary)} [{item.rule}]".removesuffix(" []"), lead=lead)
        out.prose(sentence(item.consequence), lead=(" " * 8, ""))
        correction, _, command = item.correction.partition("\n")
        out.prose(correction if command else sentence(correction), lead=("   Fix  ", "dim"))
        if command:  # print the command unwrapped, so that it can be pasted
            out.line((" " * 8, ""), (command.strip(), ""))
        out.prose(sentence(item.cost), lead=("   Cost ", "dim"))
    if trade_offs := {item: places for item, places in shown.items() if item.is_trade_off}:
        out.heading("Trade-offs ('outlast show RULE' explains each)")
    for item, places in trade_offs.items():
        lead = (f"{item.severity:8}", _STYLES[item.severity])
        out.prose(f"{first_place(places)}: {sentence(item.summary)} [{item.rule}]", lead=lead)


def print_review(console: Console, review: FileReviews) -> None:
    """Print a standalone review report, grouped by cluster if there are several clusters."""
    out = Lines(console, 3, 0)
    ignored = f" It ignored {plural(len(merged(review.ignored)), 'finding')}." if review.ignored else ""
    clusters = f" in {len(review.clusters)} clusters" if review.clusters[1:] else ""
    out.prose(f"The review found {counted(review.items) or 'nothing'}{clusters}.{ignored}", "bold")
    if not clusters:
        add_review(out, review.items)
    else:
        for cluster in review.clusters:
            own = [item for item in review.items if item.cluster == cluster.name]
            out.heading(f"Cluster {cluster.name}: {counted(own) or 'nothing found'}")
            files = ", ".join(cluster.files[:_FILES_SHOWN])
            if len(cluster.files) > _FILES_SHOWN:
                files += ", …"
            out.prose(files, "dim")
            add_review(out, own, heading="")
        add_review(out, [item for item in review.items if not item.cluster], heading="In no cluster")
    out.print()
