"""What a skeleton means. The general reader reads it once, with a placeholder integer in each slot.

So the fast path has no grammar of its own. An event with placeholders is a *shape*, and stands for every record with
that skeleton. A skeleton has no shape if its integers could change more than their own places, as in a set.
"""

from __future__ import annotations

import random
import re
from typing import Any, Final

from outlast.errors import HistoryError
from outlast.history.formats.jepsen_events import Event, read_event
from outlast.history.formats.skeletons import FLOAT, NUMBER, RUN

SLOTS_MAX: Final = 1000
_PREFIX: Final = str(random.SystemRandom().randrange(10**13 + 1, 10**14, 2))
"""What placeholders begin with. It is random so that no file holds it, in whatever spelling."""
_BASE: Final = int(_PREFIX) * 10 * SLOTS_MAX
"""A placeholder is this number plus its slot, plus SLOTS_MAX if the slot is a run."""
_FLOAT: Final = f"0.{_PREFIX}"
"""The placeholder of every float. The prefix is odd, so repr writes all of it."""
_SLOT: Final = re.compile(b"[" + NUMBER + RUN + FLOAT + b"]")
_PLACEHOLDER: Final = re.compile(_PREFIX + r"([01])(\d{3})")


def with_placeholders(skeleton: bytes) -> bytes:
    """Return a skeleton of at most SLOTS_MAX slots as text that the general reader can read."""
    numbers = iter(range(_BASE, _BASE + SLOTS_MAX))

    def placeholder(slot: re.Match[bytes]) -> bytes:
        number = next(numbers) + SLOTS_MAX * (slot[0] == RUN)
        return _FLOAT.encode() if slot[0] == FLOAT else b"%d" % number

    return _SLOT.sub(placeholder, skeleton)


def slot_of(value: Any) -> int:
    """Return the slot that a value is the placeholder of, −1 if it is none."""
    return value - _BASE if type(value) is int and _BASE <= value < _BASE + SLOTS_MAX else -1


def template(text: str) -> tuple[str, list[tuple[int, bool]]]:
    """Return a text with %s for its placeholders, and for each its slot and whether that is a run."""
    slots = [(int(slot), is_run == "1") for is_run, slot in _PLACEHOLDER.findall(text)]
    return _PLACEHOLDER.sub("%s", text.replace("%", "%%")) if slots else text, slots


def shape_of(form: Any) -> Event | None:
    """Return the event of a form with placeholders; None if each such record must be read by itself."""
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
        and f"{_PREFIX}1" not in (event.error or "")  # errors keep the spacing of a run
        and _FLOAT not in (event.error or "")
        and type(form.get(":rebalance-log")) not in (int, float)  # it counts unless it is 0
    )
    return event if fits else None


def _only_fills(value: Any, *, in_strings: bool) -> bool:
    """Whether other integers in the places of the placeholders leave the rest of a value as it is."""
    if value is None or type(value) is int:
        return True
    if isinstance(value, str):
        return in_strings or _PREFIX not in value
    if type(value) is list:
        return all(_only_fills(item, in_strings=in_strings) for item in value)
    if type(value) is dict:
        return _PREFIX not in repr(list(value)) and _only_fills(list(value.values()), in_strings=in_strings)
    return _PREFIX not in repr(value)
