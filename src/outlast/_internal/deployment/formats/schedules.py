"""Checks the schedule of a ScheduledBackup as CloudNativePG does, with version 1.2 of robfig/cron."""

from __future__ import annotations

import re
from typing import Final, NamedTuple


class _ScheduleField(NamedTuple):
    name: str
    least: int
    most: int
    words: tuple[str, ...] = ()


_MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_FIELDS: Final = (
    _ScheduleField("second", 0, 59),
    _ScheduleField("minute", 0, 59),
    _ScheduleField("hour", 0, 23),
    _ScheduleField("day", 1, 31),
    _ScheduleField("month", 1, 12, _MONTHS),
    _ScheduleField("day of the week", 0, 6, ("sun", "mon", "tue", "wed", "thu", "fri", "sat")),
)
_DESCRIPTOR: Final = re.compile(
    r"@(yearly|annually|monthly|weekly|daily|midnight|hourly"
    r"|every [-+]?(0|((\d+(\.\d*)?|\.\d+)([nuµμm]?s|m|h))+))"
)
ANY_VALUE: Final = ("*", "?")


def schedule_error(schedule: str) -> str:
    """Return why a schedule is invalid, or "" if it is valid. The day of the week may be left out."""
    if schedule.startswith("@"):
        return "" if _DESCRIPTOR.fullmatch(schedule) else "that is not a word such as @daily, or @every 12h"
    texts = schedule.split()
    if len(texts) not in (5, 6):
        return "a schedule has six fields"
    for field, text in zip(_FIELDS, texts, strict=False):
        if not all(_is_range(part, field) for part in text.split(",") if part):
            return f"{text} is read as the {field.name}, which goes from {field.least} to {field.most}"
    return ""


def _is_range(text: str, field: _ScheduleField) -> bool:
    span, has_step, step = text.partition("/")
    if has_step and not _integer(step):
        return False
    ends = span.lower().split("-")
    if ends[0] in ANY_VALUE:
        return True
    first, last = (
        field.words.index(end) + field.least if end in field.words else _integer(end)
        for end in (ends[0], ends[-1])
    )
    if len(ends) > 2 or first is None or last is None:
        return False
    return field.least <= first <= last <= field.most


def _integer(text: str) -> int | None:
    return int(text) if re.fullmatch(r"\+?[0-9]{1,18}", text) else None
