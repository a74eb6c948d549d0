"""Computes the timeouts that Patroni really uses. It silently adjusts values that break its rules."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

DEFAULT_TIMING: Final = {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}
"""Patroni's defaults in seconds, which are also Outlast's ``default`` profile."""

_LEAST: Final = {"ttl": 20, "loop_wait": 1, "retry_timeout": 3}


def effective_timing(asked: Mapping[str, int]) -> dict[str, int]:
    """Return the ttl, loop_wait and retry_timeout that Patroni uses when it is configured with ``asked``.

    Patroni raises values that are below their minimum, and then lowers loop_wait and retry_timeout until
    loop_wait + 2 × retry_timeout ≤ ttl.

    Source: Patroni documentation, "Dynamic Configuration Settings", loop_wait, ttl, retry_timeout.
    """
    runs = {key: max(_LEAST[key], asked[key]) for key in _LEAST}
    if _LEAST["loop_wait"] + 2 * runs["retry_timeout"] > runs["ttl"]:
        return {**runs, "loop_wait": 1, "retry_timeout": (runs["ttl"] - 1) // 2}
    return {**runs, "loop_wait": min(runs["loop_wait"], runs["ttl"] - 2 * runs["retry_timeout"])}
