"""Reads numbers and tags as Patroni does. The exporter uses this module, so it imports only the standard library."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import Final

_UNITS: Final[Mapping[str, Mapping[str, float]]] = {
    "s": {"us": 1e-6, "ms": 1e-3, "s": 1, "min": 60, "h": 3600, "d": 86400},
    "MB": {"B": 2**-20, "kB": 2**-10, "MB": 1, "GB": 2**10, "TB": 2**20},
}
_INTEGERS: Final = (
    (r"[-+]?0x[0-9a-fA-F]{1,16}", 16),
    (r"[-+]?0[0-7]{0,22}", 8),
    (r"[-+]?[1-9][0-9]{0,19}", 10),
)
_REAL: Final = re.compile(r"[-+]?[0-9]{0,20}\.?[0-9]{1,20}([eE][-+]?[0-9]{1,2})?")


def parse_int(value: object, base_unit: str = "") -> int | None:
    """Parse an integer in PostgreSQL's notation, or return None. A unit suffix is allowed only with ``base_unit``."""
    text = str(value).strip()
    number, rest = math.nan, text
    for pattern, base in _INTEGERS:
        if integer := re.match(pattern, text):
            number, rest = int(integer[0], base), text[integer.end() :]
            break
    if rest.startswith((".", "e", "E")) and (real := _REAL.match(text)):
        number, rest = float(real[0]), text[real.end() :]
    factors: dict[str, float] = {"": 1, **_UNITS.get(base_unit, {})}
    if math.isnan(number) or rest.strip() not in factors:
        return None
    return round(number * factors[rest.strip()])


def tag_barring_promotion(tags: object) -> str:
    """Return which of a member's tags, as Patroni reports them, keeps it from being promoted, or ""."""
    if not isinstance(tags, Mapping):
        return ""
    if tags.get("nofailover") is not None:
        return "nofailover" if tags["nofailover"] else ""
    priority = parse_int(tags.get("failover_priority"))
    return "failover_priority" if priority is not None and priority <= 0 else ""
