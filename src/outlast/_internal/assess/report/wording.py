"""Formatting helpers for numbers, times and sentences, shared by all formats of an assessment's report."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from outlast._internal.assess.change_words import describe_settings
from outlast._internal.base.wording import joined
from outlast._internal.base.wording import sentence as sentence


def count(number: int, noun: str) -> str:
    """Return "1 write" or "2,410 writes"."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def seconds(value_s: float) -> str:
    """Return a measured time, rounded. A time above zero is never shown as zero."""
    if 0 < value_s < 0.05:
        return "<0.1 s"
    return f"{value_s:.1f} s" if value_s < 100 else f"{value_s:,.0f} s"


def elapsed(value_s: float) -> str:
    """Return how long a piece of work took: "42 s" or "9 min 12 s"."""
    minutes, rest_s = divmod(max(1, round(value_s)), 60)
    return " ".join(f"{number:,} {unit}" for number, unit in ((minutes, "min"), (rest_s, "s")) if number)


listed = joined


def footnote_letters(notes: Iterable[str]) -> dict[str, str]:
    """Assign a letter to each distinct note that is not empty."""
    distinct = dict.fromkeys(filter(None, notes))
    return {note: chr(ord("a") + place % 26) * (1 + place // 26) for place, note in enumerate(distinct)}


def assignments(settings: Mapping[str, object]) -> list[str]:
    """Format settings as the ``KEY=VALUE`` arguments of ``--set``."""
    return describe_settings(settings)
