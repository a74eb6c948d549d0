"""Normalizes setting values for comparison, so that ``on`` equals ``true`` and ``2s`` equals ``2000`` (ms)."""

from __future__ import annotations

import re
from typing import Final

_SWITCHES: Final = {
    **dict.fromkeys(("on", "true", "yes", "y"), 1.0),
    **dict.fromkeys(("off", "false", "no", "n"), 0.0),
}
_MILLISECONDS: Final = {
    "us": 0.001,
    "ms": 1,
    "s": 1000,
    "m": 60_000,
    "min": 60_000,
    "h": 3_600_000,
    "d": 86_400_000,
}
_UNITS: Final = {"": 1, **_MILLISECONDS, "kb": 2**10, "mb": 2**20, "gb": 2**30, "mib": 2**20, "gib": 2**30}


def normalized_value(value: str) -> float | str:
    text = value.strip().lower()
    amount = re.fullmatch(r"(-?[0-9]+(?:\.[0-9]+)?) ?([a-z]*)", text)
    if amount and amount[2] in _UNITS:
        return float(amount[1]) * _UNITS[amount[2]]
    return _SWITCHES.get(text, text)
