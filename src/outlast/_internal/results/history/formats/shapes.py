"""Speeds up the reading of a history by parsing similar records only once.

A *skeleton* is a record's text with its numbers taken out, and a *slot* is the position of one such number. Many
records share a skeleton. The ordinary parser reads each skeleton once, with a placeholder in each slot, so the fast
reader needs no grammar of its own. The resulting event is a *shape*: a template for every record with that skeleton.

A skeleton has no shape if different integers could change the structure of the event. In a set, for example, the
integers determine the order and the number of the members.
"""

from __future__ import annotations

import random
import re
from typing import Any, Final

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.history.formats.jepsen_events import Event, read_event
from outlast._internal.results.history.formats.skeletons import FLOAT, NUMBER, RUN

SLOTS_MAX: Final = 1000
_PREFIX: Final = str(random.SystemRandom().randrange(10**13 + 1, 10**14, 2))
"""The leading digits of every placeholder. They are random, so that real data is not mistaken for a placeholder."""
_BASE: Final = int(_PREFIX) * 10 * SLOTS_MAX
"""The base of the placeholder integers.

The placeholder for the n-th number in a record is ``_BASE + n``, counting from 0. The placeholder for a whole list of
integers (a ``RUN``) is ``_BASE + SLOTS_MAX + n``.
"""
_FLOAT: Final = f"0.{_PREFIX}"
"""The placeholder for every float. ``repr`` would drop a trailing zero, so ``_PREFIX`` is an odd number."""
_SLOT: Final = re.compile(b"[" + NUMBER + RUN + FLOAT + b"]")
_PLACEHOLDER: Final = re.compile(_PREFIX + r"([01])(\d{3})")


def with_placeholders(skeleton: bytes) -> bytes:
    """Fill a skeleton, a record's text without its integers, with placeholder integers so that it can be parsed.

    The skeleton may have at most ``SLOTS_MAX`` slots for integers.
    """
    numbers = iter(range(_BASE, _BASE + SLOTS_MAX))

    def placeholder(slot: re.Match[bytes]) -> bytes:
        number = next(numbers) + SLOTS_MAX * (slot[0] == RUN)
        return _FLOAT.encode() if slot[0] == FLOAT else b"%d" % number

    return _SLOT.sub(placeholder, skeleton)


def slot_of(value: Any) -> int:
    """Return the index, among a record's numbers, of the integer that a placeholder stands for, or else -1."""
    return value - _BASE if type(value) is int and _BASE <= value < _BASE + SLOTS_MAX else -1


def template(text: str) -> tuple[str, list[tuple[int, bool]]]:
    """Turn a text with placeholders into a ``%s`` format string.

    Return the format string and, for each placeholder, its slot number and whether it stands for a list of
    integers.
    """
    slots = [(int(slot), is_run == "1") for is_run, slot in _PLACEHOLDER.findall(text)]
    return _PLACEHOLDER.sub("%s", text.replace("%", "%%")) if slots else text, slots


def shape_of(form: Any) -> Event | None:
    """Return the event template (shape) for a record that was parsed with placeholders in place of its integers.

    The result is None if records of this kind cannot share a template and must be parsed individually.
    """
    try:
        event = read_event(form, None)
    except HistoryError:
        return None
    if event.dropped is not None:
        return None if _PREFIX in event.f else event
    fits = (
        all(type(each) is int or _PREFIX not in repr(each) for each in (event.process, event.f, event.key))
        and _only_fills(event.value, in_strings=False)
        and _only_fills(form.get(":error"), in_strings=True)
        # A list of integers in an error text needs its original spacing, which a template would lose.
        and f"{_PREFIX}1" not in (event.error or "")
        and _FLOAT not in (event.error or "")
        # A :rebalance-log marks the event as rebalanced unless its value is 0. A placeholder would hide the 0.
        and type(form.get(":rebalance-log")) not in (int, float)
    )
    return event if fits else None


def _only_fills(value: Any, *, in_strings: bool) -> bool:
    """Return whether replacing the placeholders with other integers would leave the rest of a value unchanged."""
    if value is None or type(value) is int:
        return True
    if isinstance(value, str):
        return in_strings or _PREFIX not in value
    if type(value) is list:
        return all(_only_fills(item, in_strings=in_strings) for item in value)
    if type(value) is dict:
        return _PREFIX not in repr(list(value)) and _only_fills(list(value.values()), in_strings=in_strings)
    return _PREFIX not in repr(value)
