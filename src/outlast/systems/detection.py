"""The capability behind fast-forward: a manager can be told at once what it would find out by a timeout."""

from __future__ import annotations

from typing import Protocol, runtime_checkable


@runtime_checkable
class SkipsDetection(Protocol):
    """Detects a dead node by a timeout that can be ended from outside, without changing the manager."""

    async def skip_detection(self, node: str) -> str:
        """Make the manager treat a powered-off node as timed out, and return what was done, in a few words.

        Raises ClusterError for a node whose host is on: a live primary needs the timeout to step down.
        Raises OSError while the manager's store does not answer.
        """
        ...
