"""Tells a primary that refuses writes from a standby that does. Both log the same error."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from outlast._internal.results.history.history import NodeObservation

READ_ONLY_REFUSAL: Final = "in a read-only transaction"


def was_primary(observations: Iterable[NodeObservation], node: str, since_ns: int, until_ns: int) -> bool:
    """Return whether a node was the primary when a period began, and was not seen in another role during it."""
    own = [
        seen for seen in observations if (seen.source, seen.node) == ("node", node) and seen.at_ns <= until_ns
    ]
    earlier = [seen for seen in own if seen.at_ns <= since_ns]
    if not earlier or max(earlier, key=lambda seen: seen.at_ns).role != "primary":
        return False
    return all(seen.role in ("primary", "") for seen in own if seen.at_ns > since_ns)
