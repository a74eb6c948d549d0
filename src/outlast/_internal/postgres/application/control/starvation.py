"""Decides whether the measured waits for a CPU explain a difference between a run and its control.

They can explain a rate, a backlog, a timeout or a conflict between transactions. They never explain work that has
stopped, a wrong response, any other error, or a transaction that stays open.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from outlast._internal.postgres.application.control.tolerance import Deviation, MeasurePair
from outlast._internal.postgres.application.server_errors import CONFLICT
from outlast._internal.results.history.comparison import STARVED_SHARE, MeasureKind

_RATES: Final = (MeasureKind.WRITES, MeasureKind.QUERIES, MeasureKind.RESPONSES)
_BACKLOGS: Final = (MeasureKind.ROWS, MeasureKind.SESSIONS)
_MESSAGES: Final = (MeasureKind.OUTPUT, MeasureKind.ERRORS)
_LATENESS: Final = re.compile(rf"timeout|timed out|deadline|cancel|\bslow|broken ?pipe|{CONFLICT.pattern}")
"""Matches the messages about work that took too long, or that was refused because it overlapped with later work."""
_SLOWDOWN_MIN: Final = 1.1
"""A smaller slowdown is within the tolerance of every rate already."""
_BACKLOG_SLOWDOWN_MIN: Final = 1.25
_WAITING_SHARE_MAX: Final = 0.95


def _slowdown(share: float, other_share: float) -> float:
    """Return how many times slower a run can be than another, given the share of time that each waited."""
    running = 1 - min(share, _WAITING_SHARE_MAX)
    if share > STARVED_SHARE:
        # The share saturates, so two runs that wait most of the time need not be equally slow.
        return 1 / running
    slowdown = (1 - other_share) / running
    return slowdown if slowdown >= _SLOWDOWN_MIN else 1.0


class Starvation:
    """The waits for a CPU in the compared period.

    Args:
        table_use: The writes to each table or, if there are none, the reads, whose count depends on query plans.

    Attributes:
        share: The share of the time that the faulted run waited.
        control_share: The same for the control.
    """

    def __init__(self, waits: MeasurePair, table_use: Sequence[MeasurePair]) -> None:
        self._table_use = table_use
        self.share = float(waits.recent.mean())
        self.control_share = float(waits.period.mean())
        self._slowdown = _slowdown(self.share, self.control_share)

    def explains(self, kind: MeasureKind, name: str, pair: MeasurePair, deviation: Deviation) -> bool:
        if deviation.result == "same" or not pair.recent.any():
            return False
        if kind is MeasureKind.QUERIES and self._hides_queries():
            return True
        if kind in _RATES:
            return self._explains_rate(pair, deviation)
        if kind in _BACKLOGS:
            return self._slowdown >= _BACKLOG_SLOWDOWN_MIN and not pair.stopped()
        if kind is MeasureKind.OLDEST_TRANSACTION:
            waited_s = self.share * len(pair.recent)
            return bool(pair.recent[-1] - pair.period.max() < waited_s)
        return kind in _MESSAGES and self.share > STARVED_SHARE and bool(_LATENESS.search(name))

    def _hides_queries(self) -> bool:
        """Return whether a slowed program's queries still reach the servers, although fewer were counted.

        When requests overlap, a pool opens and closes extra connections, which end before they are sampled.
        """
        if self._slowdown == 1 or not self._table_use:
            return False
        drops = filter(None, (pair.slower(self._slowdown) for pair in self._table_use))
        return all(drop.result == "same" for drop in drops)

    def _explains_rate(self, pair: MeasurePair, deviation: Deviation) -> bool:
        """Return whether the difference is less certain once each run is allowed its slowdown."""
        stopped = pair.stopped()
        if stopped and stopped.result == deviation.result:
            return False
        rest = pair.slower(self._slowdown) or pair.faster(_slowdown(self.control_share, self.share))
        return rest is None or rest.result != deviation.result
