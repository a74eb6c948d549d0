"""Balances shard leadership across the nodes.

A shard's leader transfers leadership to a voter that ranks higher in placement.py's order of preference, once
that voter has kept up with the log for a while. Leadership only moves up that fixed order, so nodes that
disagree about which nodes are alive cannot pass it around in a cycle.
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
    """Decides when to transfer one shard's leadership. It does no I/O and reads no clock.

    Args:
        election_ticks: The core's election timeout.
    """

    def __init__(self, core: RawNode, election_ticks: int) -> None:
        self._core, self._election_ticks = core, election_ticks
        self._patience = _PATIENCE_TIMEOUTS
        self._credit: dict[int, int] = {}
        """A score ("credit") for each voter that ranks above this node as the preferred leader.

        The score rises by one on each tick on which the voter keeps up with the log, and otherwise falls by one,
        down to 0. A high enough score triggers a leadership transfer.
        """

    def tick(self, order: Sequence[int]) -> None:
        """Track how long each better-ranked voter has kept up with the log, and start a transfer if one is due.

        Args:
            order: The voters, with the most preferred leader first. It is empty while the order is unknown.
        """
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
            # Writes are rejected during a transfer, so failed transfers are retried with exponential backoff.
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
