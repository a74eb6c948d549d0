"""The interface of a cluster whose DCS runs on dedicated hosts, and so can be tested as a separate cluster."""

from __future__ import annotations

from typing import Protocol, runtime_checkable

from outlast.systems.base import Cluster


@runtime_checkable
class HasSeparateDcs(Protocol):
    """A cluster that runs its DCS on dedicated hosts."""

    def dcs_cluster(self) -> Cluster:
        """Return the DCS as a cluster in the same lab. Raises UnavailableError if the DCS is too small to test."""
        ...
