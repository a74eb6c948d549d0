"""The methods that the store's classes had in release 0.2."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, ClassVar


class ReleasedPartition:
    """A mixin of ``Partition``."""

    end: int
    epochs: Callable[..., list[tuple[int, int]]]

    def end_of_epoch(self, epoch: int) -> int:
        """Return the first offset of a later leader epoch, or the end of the partition if there is none."""
        return next((offset for later, offset in self.epochs() if later > epoch), self.end)


class ReleasedStateMachine:
    """A mixin of ``StateMachine``."""

    topics: Mapping[bytes, Any]
    _all_partitions_max: ClassVar[int]

    def has_room_for(self, partitions: int) -> bool:
        """Return whether the cluster's limit allows this many more partitions."""
        existing: int = sum(topic.count for topic in self.topics.values())
        return existing + partitions <= self._all_partitions_max
