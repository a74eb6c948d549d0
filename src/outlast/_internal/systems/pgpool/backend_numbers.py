"""Keeps the settings that refer to a backend by its number with that backend when the number changes."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

NewNumber = Callable[[int], int | None]
"""Returns a backend's new number, or None if the backend is gone."""

_OF_BACKEND: Final = re.compile(r"((?:backend|health_check)_[a-z_]+|connect_timeout)([0-9]{1,3})")
_PREFERENCE: Final = re.compile(r"(.*:\s*)([0-9]{1,3})(\s*(?:\(.*\)\s*)?)")
"""An entry of a redirect preference list that selects a backend by its number, such as ``reports:2(0.5)``."""


def renumbered_name(name: str, new_number: NewNumber) -> str | None:
    """Return the new name of a setting such as ``backend_weight2``, or None if its backend is gone."""
    match = _OF_BACKEND.fullmatch(name)
    if match is None:
        return name
    number = new_number(int(match[2]))
    return None if number is None else f"{match[1]}{number}"


def renumbered_value(name: str, value: str, new_number: NewNumber) -> str:
    """Return a setting's new value. A redirect preference list loses its entries for backends that are gone."""
    if not name.endswith("_redirect_preference_list"):
        return value
    entries = []
    for entry in value.split(","):
        match = _PREFERENCE.fullmatch(entry)
        if match is None:
            entries.append(entry)
        elif (number := new_number(int(match[2]))) is not None:
            entries.append(f"{match[1]}{number}{match[3]}")
    return ",".join(entries)
