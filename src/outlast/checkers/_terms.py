"""The terms and phrases that checkers write into findings, and that reports read or repeat."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final, Literal

CONCURRENT: Final = "concurrent"
"""The key in the evidence details for whether two nodes' writes overlapped in time. Older releases did not set it."""

Obstacle = Literal["overload", "no-final-read", "steps-left-out"]
"""Why a check could not be completed reliably: an overloaded machine, no final read, or skipped drill steps."""


def split_brain_clause(anomalies: Collection[str], details: Mapping[str, object]) -> str:
    """Return a clause that describes the split brain, from a finding's anomalies and its first evidence's details."""
    if details.get(CONCURRENT):
        return "two nodes accepted writes"
    if "two_writers" in anomalies:
        return "a replaced primary accepted writes on an old timeline"
    if "same_timeline" in anomalies:
        return "two nodes accepted writes on the same timeline"
    return "two nodes accepted writes"


def losses_by_path(lost: float, direct: float) -> str:
    """Return a phrase that counts the lost writes sent through the route and those sent over direct connections."""
    return f"{lost - direct:,} through the route, {direct:,} on Outlast's direct connections to the nodes"
