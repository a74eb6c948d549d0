"""The ops of a foreign history from which a reader has dropped events, such as those of a nemesis."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast.history.op import Ops

_REASONS_SHOWN: Final = 3


@dataclass(frozen=True, slots=True)
class Dropped:
    """Events that became no ops. counts: how many, by reason. acknowledged: the functions that they report as ok."""

    counts: Mapping[str, int]
    acknowledged: frozenset[str] = frozenset()

    def __str__(self) -> str:
        total = sum(self.counts.values())
        reasons = [f"{count} {reason}" for reason, count in self.counts.items()]
        listed = "; ".join(reasons[:_REASONS_SHOWN] + ["…"] * (len(reasons) > _REASONS_SHOWN))
        return f"{total} event{' was' if total == 1 else 's were'} dropped ({listed})"


@dataclass(frozen=True, slots=True)
class ForeignOps(Ops):
    """Ops that were paired from events. dropped: the events that were left over, None if there were none."""

    dropped: Dropped | None = field(default=None, repr=False)


def dropped_from(ops: Ops) -> Dropped | None:
    """Return the events that the reader of these ops dropped, None if there were none."""
    return ops.dropped if isinstance(ops, ForeignOps) else None
