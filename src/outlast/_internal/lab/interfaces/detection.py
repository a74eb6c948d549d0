"""The interface for ``--fast-forward``, which makes a cluster manager notice a dead node before its timeout."""

from __future__ import annotations

from typing import Protocol, runtime_checkable


@runtime_checkable
class SkipsDetection(Protocol):
    """A cluster whose failure detection timeout Outlast can expire early, without modifying the cluster manager."""

    async def skip_detection(self, node: str) -> str:
        """Make the manager treat a powered-off node as timed out, and return what was done, in a few words.

        Raises ClusterError if the node's host is on, because a live primary needs the full timeout to step down.
        Raises OSError while the manager's store does not answer.
        """
        ...
