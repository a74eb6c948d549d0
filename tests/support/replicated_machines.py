"""Two of raftlog's state machines that are given the same entries, without Raft or a network."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from pathlib import Path

from raftlog.core.types import Entry
from raftlog.node import compactor
from raftlog.store.commands import Outcome
from raftlog.store.partition import Partition
from raftlog.store.partition_file import save_indexes
from raftlog.store.state_machine import StateMachine


class ReplicatedMachines:
    """A leader and a follower that apply the same entries. The follower can crash. ``create`` adds the topic t."""

    def __init__(self, folder: Path, create: bytes) -> None:
        self.leader, self.follower = StateMachine(folder / "leader"), StateMachine(folder / "follower")
        self.entries: list[Entry] = []
        self.take_snapshot()
        self.apply(create)

    @property
    def partition(self) -> Partition:
        return self.follower.topics[b"t"].partitions[0]

    def apply(self, data: bytes) -> Outcome:
        self.entries.append(entry := Entry(1, len(self.entries) + 1, data))
        outcome = self.leader.apply(entry)
        assert outcome == self.follower.apply(entry)
        return outcome

    def take_snapshot(self) -> None:
        self._snapshot = json.dumps(self.follower.state()), len(self.entries)
        save_indexes(self.follower.take_indexes())
        while self.follower.garbage:
            self.follower.garbage.pop().unlink(missing_ok=True)

    def crash(self) -> None:
        self.follower.restore(json.loads(self._snapshot[0]))
        for entry in self.entries[self._snapshot[1] :]:
            self.follower.apply(entry)
        assert self.follower.state() == self.leader.state()

    def compact(self, now_ms: int, goes_on: Callable[[], bool] = lambda: True) -> None:
        async def commit(command: bytes) -> Outcome:
            return self.apply(command) if goes_on() else Outcome("NOT_LEADER_OR_FOLLOWER")

        asyncio.run(compactor.compact_all(self.leader, commit, lambda: now_ms))
