"""Reads PostgreSQL's booleans, numbers and units. A value may be a string or a parsed YAML scalar.

Sources: parse_bool in bool.c; parse_int and convert_to_base_unit in guc.c.
"""

from __future__ import annotations

import math
import re
from typing import Final

_MICROSECONDS: Final = {
    "us": 1,
    "ms": 1000,
    "s": 1000_000,
    "min": 60 * 1000_000,
    "h": 3600 * 1000_000,
    "d": 86400 * 1000_000,
}
_BYTES: Final = {"B": 1, "kB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}
_BLOCKS: Final = {"8kB": 8 << 10, "16MB": 16 << 20}
"""Base units of some parameters, in bytes. They cannot be written as the suffix of a value."""
_QUANTITY: Final = re.compile(
    r"([-+]?(?:0[xX][0-9a-fA-F]{1,16}|(?:[0-9]{1,30}(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]+)?))\s*([A-Za-z]*)"
)


def as_boolean(value: object) -> bool | None:
    """Parse a boolean as PostgreSQL does, or return None. An unambiguous prefix, such as ``t`` for true, counts."""
    word = str(value).lower()
    if word in ("on", "1") or (word and ("true".startswith(word) or "yes".startswith(word))):
        return True
    if word in ("of", "off", "0") or (word and ("false".startswith(word) or "no".startswith(word))):
        return False
    return None


def as_number(value: object, unit: str = "", *, is_integer: bool = True) -> float | None:
    """Return a value in its parameter's unit, or None if its syntax or unit is invalid.

    Args:
        unit: The parameter's unit as in ``pg_settings``, such as ``ms`` or ``8kB``. It applies to a value
            without a unit.
        is_integer: Whether the parameter is an integer. The value is then rounded, and a leading zero means
            octal.
    """
    quantity = _QUANTITY.fullmatch(str(value).strip())
    if quantity is None:
        return None
    digits, stated = quantity.groups()
    try:
        if "x" in digits.lower():
            number = float(int(digits, 16))
        elif is_integer and re.fullmatch(r"[-+]?0[0-9]+", digits):
            number = float(int(digits, 8))
        else:
            number = float(digits)
    except ValueError:
        return None
    if stated:
        factors = _MICROSECONDS if unit in _MICROSECONDS else _BYTES
        if not unit or stated not in factors:
            return None
        number = number * factors[stated] / (factors | _BLOCKS)[unit]
    if not math.isfinite(number):
        return None
    return round(number) if is_integer else number


def as_seconds(value: object, unit: str) -> float | None:
    """Return a duration in seconds, or None if it is invalid. ``unit`` applies to a value without a unit."""
    number = as_number(value, unit)
    return None if number is None else number * _MICROSECONDS[unit] / _MICROSECONDS["s"]
