"""Shared units and small value types, and the functions that parse them.

Durations that the user writes or reads are floats in seconds (``outage_s``). Measured times are integers in
nanoseconds (``at_ns``). Sizes are in bytes. A name includes its unit.
"""

from __future__ import annotations

import re
from itertools import pairwise
from typing import NewType

NodeName = NewType("NodeName", str)
"""The logical name of a member of a cluster, for example ``pg-node-1``."""

Timeline = NewType("Timeline", int)
"""A PostgreSQL timeline id: 1 after initdb, and higher after each promotion."""

Lsn = NewType("Lsn", int)
"""A write-ahead log position as an absolute byte offset (PostgreSQL prints it as ``X/Y`` in hex)."""

NS_PER_S = 1_000_000_000
_QUOTED_MAX = 40

_NUMBER = r"(?:\d++(?:\.\d++)?|\.\d++)"
_DURATION_PART = re.compile(rf"({_NUMBER})\s*+([^\W\d_]++)\s*+")
_SECONDS = {
    name: seconds
    for seconds, names in (
        (1e-9, "ns"),
        (1e-6, "us \u00b5s \u03bcs"),
        (1e-3, "ms msec msecs millis millisecond milliseconds"),
        (1.0, "s sec secs second seconds"),
        (60.0, "m min mins minute minutes"),
        (3600.0, "h hr hrs hour hours"),
        (86400.0, "d day days"),
    )
    for name in names.split()
}
_SWITCH = {"on": True, "yes": True, "true": True, "off": False, "no": False, "false": False}
_SIZE = re.compile(r"(?P<number>\d{1,20}(?:\.\d+)?)\s*(?:(?P<prefix>[kmgt])(?P<binary>i)?)?b?", re.IGNORECASE)
_RATE = re.compile(r"(?P<number>\d+(?:\.\d+)?)\s*(?:/\s*(?P<unit>s|sec|second|m|min|minute|h|hour))?")


def parse_duration_s(text: str | int | float) -> float:
    """Return a duration in seconds from ``5``, ``"5s"``, ``"150ms"``, ``"2 min"`` or ``"1m30s"``.

    A bare number is seconds. Raises ValueError, saying what is accepted, for anything else.
    """
    if isinstance(text, bool):
        raise ValueError("expected a number of seconds, or a duration such as 5s, 150ms or 2m")
    if isinstance(text, int | float):
        if not 0 <= text < float("inf"):
            raise ValueError(f"a duration must be finite and not negative, got {text}")
        return float(text)
    written = text.strip()
    if re.fullmatch(_NUMBER, written):
        return parse_duration_s(float(written))  # the recursive call rejects an overflow to inf
    parts = []
    end = 0
    while (part := _DURATION_PART.match(written, end)) and part[2] != "M" and part[2].lower() in _SECONDS:
        parts.append((float(part[1]), _SECONDS[part[2].lower()]))
        end = part.end()
    is_descending = all(first[1] > second[1] for first, second in pairwise(parts))
    if not parts or end < len(written) or not is_descending:
        raise ValueError(f"{_short(text)} is not a duration; {_duration_advice(written)}")
    return parse_duration_s(sum(number * unit_s for number, unit_s in parts))


def _duration_advice(text: str) -> str:
    """Return a hint on how to correct an invalid duration."""
    if clock := re.fullmatch(r"(\d{1,3}):(\d\d)", text):
        return f"write {clock[1]}m{clock[2]}s or {clock[1]}h{clock[2]}m"
    if re.search(r"\d,\d", text):
        return "use a decimal point and no thousands separator, as in 1.5s or 1500ms"
    if re.search(r"\d\s*M$", text):
        return "M may mean months; use m for minutes"
    return "write 5s, 150ms, 2m, 1m30s or a number of seconds"


def as_switch(value: object) -> object:
    """Return True or False for on, off, yes, no, true and false in any case, and any other value unchanged."""
    return _SWITCH.get(value.strip().lower(), value) if isinstance(value, str) else value


def as_number(value: object) -> object:
    """Convert a numeric string such as ``"16"`` to a number, and return any other value unchanged."""
    if isinstance(value, str) and re.fullmatch(r"-?[0-9]{1,18}(\.[0-9]{1,18})?", value.strip()):
        return float(value) if "." in value else int(value)
    return value


def as_share(value: object) -> object:
    """Convert a percentage such as ``"99.9%"`` to a fraction, and return any other value unchanged."""
    if isinstance(value, str) and (percent := re.fullmatch(rf"({_NUMBER})\s*%", value.strip())):
        return float(f"{percent[1]}e-2")  # dividing is inexact: 99.9 / 100 > 0.999
    return value


def parse_size_bytes(text: str) -> int:
    """Return a size in bytes from ``"4096"``, ``"500MB"`` or ``"4GiB"``. Raises ValueError for anything else."""
    match = _SIZE.fullmatch(text.strip())
    if match is None:
        raise ValueError(f"{_short(text)} is not a size; write 500MB, 4GiB or a number of bytes")
    power = "kmgt".index(match["prefix"].lower()) + 1 if match["prefix"] else 0
    return int(float(match["number"]) * (1024 if match["binary"] else 1000) ** power)


def parse_rate_per_s(text: str | int | float) -> float:
    """Return a rate per second from ``500``, ``"500/s"`` or ``"600/m"``. Raises ValueError otherwise."""
    if isinstance(text, bool):
        raise ValueError("expected a number per second, or a rate such as 500/s")
    if isinstance(text, int | float):
        if not 0 < text < float("inf"):
            raise ValueError(f"a rate must be positive and finite, got {text}")
        return float(text)
    match = _RATE.fullmatch(text.strip())
    if match is None or float(match["number"]) <= 0:
        raise ValueError(f"{_short(text)} is not a rate; write 500/s, 600/m or a number per second")
    return parse_rate_per_s(float(match["number"]) / _SECONDS[match["unit"] or "s"])  # rejects inf


def parse_lsn(text: str) -> Lsn:
    """Return the byte offset of an LSN as PostgreSQL prints it (``0/3000148``), else raise ValueError."""
    high, slash, low = text.partition("/")
    if not slash:
        raise ValueError(f"invalid LSN {text!r}; expected a value such as 0/3000148")
    return Lsn((int(high, 16) << 32) | int(low, 16))


def format_lsn(lsn: int) -> str:
    """Return an LSN the way PostgreSQL prints it."""
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"


def _short(text: str) -> str:
    """Quote a text for an error message, truncating it if it is long."""
    return repr(text if len(text) <= _QUOTED_MAX else f"{text[:_QUOTED_MAX]}…")
