"""ReadIndex: linearizable reads that do not write a log entry.

The leader records its commit index, and confirms with one round of heartbeats that it is still the leader. The read
can be served once that index has been applied. Concurrent reads share rounds, because confirming a read also
confirms all earlier ones. Each read takes amortised O(1) time here. Source: Ongaro's Raft thesis, §6.4.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field

from raftlog.core.types import Message


@dataclass(slots=True)
class PendingRead:
    """A read that is waiting for a quorum to acknowledge its round of heartbeats.

    Attributes:
        index: The commit index when the read was queued.
        round: An identifier for the round of heartbeats. The heartbeats carry it, and the replies repeat it.
        acks: The nodes that have acknowledged the round.
    """

    request: Message
    index: int
    round: bytes
    acks: dict[int, bool] = field(default_factory=dict)


class PendingReads:
    """The reads a leader has not yet answered, oldest first."""

    def __init__(self) -> None:
        self._queue: deque[PendingRead] = deque()
        self._by_round: dict[bytes, PendingRead] = {}

    def add(self, request: Message, index: int, round_mark: bytes, leader: int) -> None:
        """Queue a read. The leader counts as the first node to acknowledge its round."""
        if round_mark not in self._by_round:
            read = PendingRead(request, index, round_mark, {leader: True})
            self._queue.append(read)
            self._by_round[round_mark] = read

    def ack(self, node: int, round_mark: bytes) -> dict[int, bool]:
        """Record a node's acknowledgement, and return the round's acknowledgements, or {} if it is not pending."""
        read = self._by_round.get(round_mark)
        if read is None:
            return {}
        read.acks[node] = True
        return read.acks

    def release(self, round_mark: bytes) -> list[PendingRead]:
        """Remove and return the read of a confirmed round, together with all earlier reads."""
        released: list[PendingRead] = []
        if round_mark in self._by_round:
            while self._queue:
                read = self._queue.popleft()
                del self._by_round[read.round]
                released.append(read)
                if read.round == round_mark:
                    break
        return released

    @property
    def last_round(self) -> bytes:
        """The identifier of the newest pending round of heartbeats, or b"" if no read is pending."""
        return self._queue[-1].round if self._queue else b""

    def __len__(self) -> int:
        return len(self._queue)
