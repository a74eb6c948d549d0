"""The capability behind fast-forward: making a manager notice a dead node without waiting for its timeout."""

from __future__ import annotations

from typing import Protocol, runtime_checkable


@runtime_checkable
class SkipsDetection(Protocol):
    """Detects a dead node by a timeout that Outlast can expire early, without modifying the manager."""

    async def skip_detection(self, node: str) -> str:
        """Make the manager treat a powered-off node as timed out, and return what was done, in a few words.

        Raises ClusterError for a node whose host is on: a live primary needs the timeout to step down.
        Raises OSError while the manager's store does not answer.
        """
        ...
