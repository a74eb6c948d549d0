"""Spreading leaders: a shard's leader hands over to a voter that placement prefers, once that has kept up for a while.

Leadership only moves up one fixed order, so nodes that disagree on who is alive cannot pass it round in circles.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from raftlog.core.rawnode import RawNode
from raftlog.core.types import ProgressState

_PATIENCE_TIMEOUTS: Final = 3
_PATIENCE_TIMEOUTS_MAX: Final = 200
_LAG_ENTRIES_MAX: Final = 1_000


class LeaderBalancer:
    """Moves one shard's leadership. No I/O and no clock; election_ticks: the core's."""

    def __init__(self, core: RawNode, election_ticks: int) -> None:
        self._core, self._election_ticks = core, election_ticks
        self._patience = _PATIENCE_TIMEOUTS
        self._credit: dict[int, int] = {}
        """Ticks in which each preferred voter kept up, less those in which it did not."""

    def tick(self, order: Sequence[int]) -> None:
        """Let a tick pass. order: the voters, the one that should lead first; empty while that is not known."""
        core = self._core
        if not core.leads or core.id not in order:
            self._credit, self._patience = {}, _PATIENCE_TIMEOUTS
            return
        self._credit = {
            node: max(0, self._credit.get(node, 0) + (1 if self._keeps_up(node) else -1))
            for node in order[: order.index(core.id)]
        }
        enough = self._patience * self._election_ticks
        if max(self._credit.values(), default=0) < enough:
            return
        best = next(node for node, credit in self._credit.items() if 2 * credit >= enough)
        if self._keeps_up(best):
            # Nothing is written during a transfer, so one that fails is tried ever more rarely.
            self._credit, self._patience = {}, min(2 * self._patience, _PATIENCE_TIMEOUTS_MAX)
            core.transfer(best)

    def _keeps_up(self, node: int) -> bool:
        progress = self._core.progress().get(node)
        return (
            progress is not None
            and progress.active
            and progress.state == ProgressState.REPLICATE
            and self._core.commit_index - progress.match <= _LAG_ENTRIES_MAX
        )
