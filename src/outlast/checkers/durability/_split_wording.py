"""What kind of split brain a finding shows, in the words that every report uses."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

CONCURRENT: Final = "concurrent"
"""The detail that records whether the writes of two nodes overlapped in time. Runs of older releases lack it."""


def split_brain_clause(anomalies: Collection[str], details: Mapping[str, object]) -> str:
    """Return what happened, from a finding's anomalies and the details of its first evidence."""
    if details.get(CONCURRENT):
        return "two nodes accepted writes"
    if "two_writers" in anomalies:
        return "a replaced primary accepted writes on an old timeline"
    if "same_timeline" in anomalies:
        return "two nodes accepted writes on the same timeline"
    return "two nodes accepted writes"
