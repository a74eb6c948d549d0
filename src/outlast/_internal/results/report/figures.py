"""Shared helpers and labels for a run's measurements."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.documents import JSON

Number = int | float

UNTIL_PROMOTED: Final = "detection and promotion"
AVAILABILITY_OF: Final = "of the application's operations from 0 s on succeeded and were not lost"


def as_number(value: JSON) -> Number | None:
    """Return a stored value if it is an int or a float. Return None for anything else, including a bool."""
    return value if isinstance(value, int | float) and not isinstance(value, bool) else None
