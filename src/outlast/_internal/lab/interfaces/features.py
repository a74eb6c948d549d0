"""An optional interface that lets a run check that a cluster's features, such as WAL archiving, still work."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol, runtime_checkable

from outlast._internal.results.history.features import FeatureState


@runtime_checkable
class ShowsFeatures(Protocol):
    """A cluster that can report whether features such as synchronous replication and WAL archiving work."""

    features_wait_s: float
    """The minimum timeout, in seconds, for the features to work again after every node has rejoined."""

    async def feature_states(self) -> Sequence[FeatureState]:
        """Return the state of each feature that is configured. Raises ClusterError."""
        ...

    async def recheck_features(self, wanted: Sequence[FeatureState], since_ns: int) -> Sequence[FeatureState]:
        """Return the current state of these features, in the same order. Raises ClusterError.

        Args:
            wanted: The earlier states of the features to check.
            since_ns: The monotonic time from which activity counts as evidence that a feature works.
        """
        ...

    async def features_despite(
        self, wanted: Sequence[FeatureState], affected: Collection[str]
    ) -> Sequence[FeatureState]:
        """Return the state of each ``wanted`` feature that should keep working while ``affected`` members are down.

        Raises ClusterError.
        """
        ...
