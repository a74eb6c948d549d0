"""Finds the standbys whose logical slots Outlast cannot see, because they are not attached or do not answer.

From PostgreSQL 16 on, a standby can decode the WAL, and its upstream server does not list its slots. An older standby
cannot, and neither can pg_receivewal. Standbys often share a name and an address, so those that stream from an attached
node are counted. That misses one that passes the WAL on to an attached node, which ``upstreams`` finds.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.postgres.servers.wal_consumers import STANDBYS

UNSEEN_S_MAX: Final = 10.0
"""How long a standby may replay the WAL unseen. After a fault, Outlast needs a few seconds to reach a node again."""
_PAUSE_S_MAX: Final = 3.0

CAN_DECODE: Final = """
SELECT 1 WHERE current_setting('wal_level') = 'logical' AND current_setting('server_version_num')::int >= 160000
"""
STREAMS: Final = f"""
SELECT 'sender', pid, replay_lsn::text FROM {STANDBYS} AS standby WHERE replay_lsn IS NOT NULL
UNION ALL
SELECT 'receiver', pid, '' FROM pg_stat_wal_receiver
"""


@dataclass(slots=True)
class _Replay:
    """A period in which a standby's position has kept advancing, as its upstream server reports it."""

    position: str
    began_ns: int
    advanced_ns: int

    @property
    def has_paused(self) -> bool:
        return seconds_between(self.advanced_ns, now_ns()) > scaled(_PAUSE_S_MAX)

    @property
    def is_lasting(self) -> bool:
        return not self.has_paused and seconds_between(self.began_ns, self.advanced_ns) > scaled(UNSEEN_S_MAX)

    def move_to(self, position: str) -> None:
        if position == self.position:
            return
        if self.has_paused:
            self.began_ns = now_ns()
        self.position = position
        self.advanced_ns = now_ns()


@dataclass(slots=True)
class StandbyWatch:
    """Compares the standbys that replay the WAL during a run with those that answer Outlast.

    A standby that a fault has stopped or cut off replays nothing, so it does not count.
    """

    _replays: dict[tuple[str, int], _Replay] = field(default_factory=dict)
    _answered_ns: dict[str, int] = field(default_factory=dict)

    def add(self, node: str, rows: Iterable[tuple[Any, ...]]) -> None:
        """Record a node's rows of ``STREAMS``."""
        for kind, pid, position in rows:
            if kind == "receiver":
                self._answered_ns[node] = now_ns()
            else:
                replay = self._replays.setdefault((node, pid), _Replay(position, now_ns(), now_ns()))
                replay.move_to(position)

    @property
    def has_unseen_standby(self) -> bool:
        """Whether a standby has replayed the WAL for ``UNSEEN_S_MAX`` without answering."""
        replaying = sum(replay.is_lasting for replay in self._replays.values())
        silences_s = [seconds_between(at_ns, now_ns()) for at_ns in self._answered_ns.values()]
        answering = sum(silence_s <= scaled(UNSEEN_S_MAX) for silence_s in silences_s)
        return replaying > answering
