"""Tracks the events that a reader dropped from another tool's history, such as the events of a nemesis."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast.history.op import Ops

_REASONS_SHOWN: Final = 3


@dataclass(frozen=True, slots=True)
class Dropped:
    """The events that did not become operations.

    Attributes:
        counts: The number of dropped events, by reason.
        acknowledged: The function names of the dropped events whose type is ``ok``.
    """

    counts: Mapping[str, int]
    acknowledged: frozenset[str] = frozenset()

    def __str__(self) -> str:
        total = sum(self.counts.values())
        reasons = [f"{count} {reason}" for reason, count in self.counts.items()]
        listed = "; ".join(reasons[:_REASONS_SHOWN])
        if len(reasons) > _REASONS_SHOWN:
            listed += "; …"
        return f"{total} event{' was' if total == 1 else 's were'} dropped ({listed})"


@dataclass(frozen=True, slots=True)
class ForeignOps(Ops):
    """Operations that were built by pairing events.

    ``dropped`` summarises the events that were not paired, or is None.
    """

    dropped: Dropped | None = field(default=None, repr=False)


def dropped_from(ops: Ops) -> Dropped | None:
    """Return a summary of the events that were dropped while reading ``ops``, or None if there were none."""
    return ops.dropped if isinstance(ops, ForeignOps) else None
