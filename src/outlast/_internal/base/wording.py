"""Formats counts, durations and lists for messages."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

_COMMON_WORDS: Final = frozenset({"a", "an", "the", "it", "its", "no", "not", "with", "synchronous"})


def plural(count: float, noun: str, nouns: str = "") -> str:
    """Return ``1 write`` or ``2,410 writes``.

    Args:
        nouns: The plural form, if adding "s" is wrong: an irregular plural, or a phrase with a verb ("nodes are").
    """
    return f"{count:,} {noun if count == 1 else nouns or noun + 's'}"


def rounded_seconds(seconds: float) -> str:
    """Return ``22.1 s``, or milliseconds for a positive time below 95 ms."""
    if 0 < seconds < 0.095:
        return f"{max(1, round(seconds * 1000))} ms"
    return f"{seconds:,.1f} s"


def seconds_beside(seconds: float, limit: float | None) -> str:
    """Format a duration. Show more digits if rounding would change whether the duration exceeds ``limit``."""
    if limit is not None and seconds >= 0.095 and (round(seconds, 1) > limit) != (seconds > limit):
        return f"{seconds:,.3f} s"
    return rounded_seconds(seconds)


def percent_beside(share: float, limit: float) -> str:
    """Format a fraction as a percentage, such as ``99.2%``.

    More digits are shown if rounding would put the value on the wrong side of the minimum ``limit``, or would
    make it 100%.
    """
    for digits in range(1, 6):
        rounded = round(share, digits + 2)
        if (rounded < limit) == (share < limit) and (rounded < 1) == (share < 1):
            break
    return f"{share:.{digits}%}"


def joined(items: Sequence[str]) -> str:
    """Return ``a``, ``a and b`` or ``a, b and c``."""
    return " and ".join(filter(None, [", ".join(items[:-1]), *items[-1:]]))


def sentence(text: str) -> str:
    """Return ``text`` as a sentence that ends with punctuation.

    The first word is capitalised only if it is in ``_COMMON_WORDS``, because any other word may be the name
    of a node or a setting.
    """
    text = text.strip()
    if text.partition(" ")[0] in _COMMON_WORDS:
        text = text[0].upper() + text[1:]
    return text if not text or text.endswith((".", "!", "?")) else f"{text}."
