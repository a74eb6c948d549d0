"""Tracks the events that were skipped when another tool's history was read, such as Jepsen's nemesis events."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.results.history.op import Ops

_REASONS_SHOWN: Final = 3


@dataclass(frozen=True, slots=True)
class Dropped:
    """A summary of the events in another tool's history file that were not turned into client operations.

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
    """Operations from another tool's history, each built from an invocation event and its completion event.

    ``dropped`` summarises the events that did not become operations. It is None if there were none.
    """

    dropped: Dropped | None = field(default=None, repr=False)


def dropped_from(ops: Ops) -> Dropped | None:
    """Return a summary of the events that were dropped while reading ``ops``, or None if there were none."""
    return ops.dropped if isinstance(ops, ForeignOps) else None
