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

_HEADING: Final = "Found by reviewing the configuration"
_FILES_SHOWN: Final = 6
_STYLES: Final = {"error": "bold red", "warning": "yellow", "note": "dim"}


def merged(review: Sequence[ReviewItem]) -> dict[ReviewItem, str]:
    """Merge the review items that differ only in their location. Map each item to its comma-separated locations."""
    places: dict[ReviewItem, list[str]] = {}
    for item in review:
        place = f"{item.file}:{item.line}" if item.line else item.file
        places.setdefault(replace(item, file="", line=None), []).append(place)
    return {item: ", ".join(dict.fromkeys(own)) for item, own in places.items()}


def _trade_offs(review: Sequence[ReviewItem]) -> dict[ReviewItem, str]:
    return merged([replace(item, cluster="", correction="") for item in review if item.is_trade_off])


def first_place(places: str) -> str:
    """Shorten a list of locations from ``merged``, for example to "a.yml:3 and 2 other places"."""
    first, *others = places.split(", ")
    return f"{first} and {plural(len(others), 'other place')}" if others else first


def counted(review: Sequence[ReviewItem], *severities: str) -> str:
    """Return a count such as "1 error and 2 warnings", or "" if there is nothing to count."""
    findings = [item for item in review if not item.is_trade_off]
    numbers = Counter[str](item.severity for item in (*merged(findings), *_trade_offs(review)))
    return joined([plural(numbers[name], name) for name in severities or _STYLES if numbers[name]])


def add_review(out: Lines, review: Sequence[ReviewItem], *, heading: str = _HEADING) -> None:
    """Add the review's items to a terminal report."""
    if heading and not all(item.is_trade_off for item in review):
        out.heading(heading)
    _add_findings(out, review, set())
    _add_trade_offs(out, review)


def _add_findings(out: Lines, review: Sequence[ReviewItem], said: set[tuple[str, str]]) -> None:
    """Add the items that are not trade-offs, by rule. A rule's text that is in ``said`` is not repeated."""

    def once(rule: str, text: str) -> str:
        is_new = (rule, text) not in said
        said.add((rule, text))
        return text if is_new else ""

    shown = merged([item for item in review if not item.is_trade_off])
    rules = list(dict.fromkeys((item.severity, item.rule) for item in shown))
    for item in sorted(shown, key=lambda item: rules.index((item.severity, item.rule))):
        lead = (f"{item.severity:8}", _STYLES[item.severity])
        text = f"{shown[item]}: {sentence(item.summary)} [{item.rule}]"
        out.prose(text.removeprefix(".: ").removesuffix(" []"), lead=lead)
        out.prose(sentence(once(item.rule, item.consequence)), lead=(" " * 8, ""))
        correction, _, command = once(item.rule, item.correction).partition("\n")
        out.prose(correction if command else sentence(correction), lead=("   Fix  ", "dim"))
        if command:  # print the command unwrapped, so that it can be pasted
            out.line((" " * 8, ""), (command.strip(), ""))
        out.prose(sentence(once(item.rule, item.cost)), lead=("   Cost ", "dim"))
        if item.outcome == "confirmed":
            out.prose(f"Confirmed by {item.settled_by}.", lead=("   Test ", "dim"))
        elif item.settled_by and item.severity == "warning":
            test = f"An assessment settles this with --only {item.settled_by}."
            out.prose(once(item.rule, test), lead=("   Test ", "dim"))


def _add_trade_offs(out: Lines, review: Sequence[ReviewItem]) -> None:
    """Add one line for each trade-off, however many clusters make it."""
    trade_offs = _trade_offs(review)
    if trade_offs:
        out.heading("Trade-offs ('outlast show RULE' explains each)")
    for item, places in trade_offs.items():
        lead = (f"{item.severity:8}", _STYLES[item.severity])
        out.prose(f"{first_place(places)}: {sentence(item.summary)} [{item.rule}]", lead=lead)


def print_review(console: Console, review: FileReviews, *, lists_files: bool = False) -> None:
    """Print a standalone review report, grouped by cluster if there are several clusters."""
    out = Lines(console, 3, 0)
    ignored = f" It ignored {plural(len(merged(review.ignored)), 'finding')}." if review.ignored else ""
    clusters = f" in {len(review.clusters)} clusters" if review.clusters[1:] else ""
    out.prose(f"The review found {counted(review.items) or 'nothing'}{clusters}.{ignored}", "bold")
    if not clusters:
        add_review(out, review.items)
    else:
        said: set[tuple[str, str]] = set()
        by_cluster: dict[str, list[ReviewItem]] = {}
        for item in review.items:
            by_cluster.setdefault(item.cluster, []).append(item)
        for cluster in review.clusters:
            own = by_cluster.get(cluster.name, [])
            count = counted([item for item in own if not item.is_trade_off])
            title = (
                f"{cluster.name}, a standby site of {cluster.main_site}"
                if cluster.main_site
                else cluster.name
            )
            out.heading(f"Cluster {title}: {count or ('only trade-offs' if own else 'nothing found')}")
            files = ", ".join(cluster.files[:_FILES_SHOWN])
            if len(cluster.files) > _FILES_SHOWN:
                files += ", …"
            out.prose(files, "dim")
            _add_findings(out, own, said)
        if rest := [item for item in review.items if not item.cluster and not item.is_trade_off]:
            out.heading("In no cluster")
            _add_findings(out, rest, said)
        _add_trade_offs(out, review.items)
    _add_files(out, review, lists_all=lists_files)
    out.print()


def _add_files(out: Lines, review: FileReviews, *, lists_all: bool) -> None:
    """List what became of every file, or else only the rejected files for which no error was shown."""
    named = {item.file for item in review.items if item.severity == "error"}
    records = [
        own for own in review.files if lists_all or (own.state == "rejected" and own.file not in named)
    ]
    if records:
        out.heading("Files")
    for record in records:
        style = "yellow" if record.state == "rejected" else "dim"
        out.prose(f"{record.file}: {record.reason}", lead=(f"{record.state:9}", style))
