"""A simulated disk, on which a crash can lose or corrupt any data that was not synced."""

from __future__ import annotations

import random
from uuid import UUID

from raftlog.core.storage import NO_LIMIT, MemoryStorage
from raftlog.core.types import Entry, HardState, Membership, SnapshotPoint
from raftlog.records import encode_entry
from raftlog.store.versions import Version
from raftlog.wal.scan import Header, LogHead, encode_batch, encode_state, scan

_PAGE = 512


class SimDisk:
    """One node's disk, which holds a log in the real WAL format and the node's newest snapshot.

    Unsynced bytes are in a cache. ``crash()`` keeps an arbitrary part of them, page by page, as a power
    failure would.

    Args:
        first: The initial membership. A node that is not one of its voters starts empty and waits to be
            added.
    """

    def __init__(self, node: int, first: Membership, store: UUID) -> None:
        self.node = node
        self.store = store
        # The initial membership is stored as a snapshot at index 1, as the add-nodes command of the Raft
        # conformance tests does.
        self.point = SnapshotPoint(1, 1, first) if node in first.voters else SnapshotPoint()
        self.state = ""
        """The snapshot's content, which in the simulator is a digest of all applied entries."""
        self.version: int = Version.FIRST
        """The version of the command set that a node needs to read this log. A real node keeps it in store.json."""
        self._log = bytearray(Header(store, node, 1, (LogHead(HardState()),)).encode())
        self._synced = len(self._log)
        self._batch = 0
        self._durable: dict[int, int] = {}
        """The term of each durable entry, by index."""

    def stage(self, entries: list[Entry], hard: HardState) -> None:
        """Write a batch into the cache."""
        self._batch += 1
        self._log += encode_batch(self._batch)
        for entry in entries:
            self._log += encode_entry(entry)
        self._log += encode_state(hard)

    def sync(self) -> None:
        """Make everything written so far durable."""
        self._synced = len(self._log)

    def note_durable(self, entries: list[Entry]) -> None:
        """Record that entries were synced. They replace any existing entries from their first index onwards."""
        if entries:
            first = entries[0].index
            for index in [index for index in self._durable if index >= first]:
                del self._durable[index]
            self._durable.update((entry.index, entry.term) for entry in entries)

    def has_durably(self, index: int, term: int) -> bool:
        """Return whether an entry is durable on this disk, in the log or in the snapshot."""
        return index <= self.point.index or self._durable.get(index) == term

    @property
    def last_term(self) -> int:
        """The term of the last durable entry."""
        return max(self.point.term, next(reversed(self._durable.values()), 0))

    def crash(self, rng: random.Random) -> None:
        """Simulate a power failure. Each unsynced page is kept, zeroed, filled with garbage, or ends the log early."""
        tail = self._log[self._synced :]
        del self._log[self._synced :]
        for at in range(0, len(tail), _PAGE):
            page = tail[at : at + _PAGE]
            match rng.randrange(4):
                case 0:
                    page = bytearray(len(page))
                case 1:
                    page = bytearray(rng.randbytes(len(page)))
                case 2:
                    self._log += page[: rng.randrange(len(page) + 1)]
                    return
            self._log += page

    def save_snapshot(
        self, point: SnapshotPoint, state: str, storage: MemoryStorage, hard: HardState
    ) -> None:
        """Replace the snapshot and rewrite the log after it. This is atomic, like a rename."""
        self.point, self.state = point, state
        self._log = bytearray(Header(self.store, self.node, 1, (LogHead(hard),)).encode())
        self._batch += 1
        self._log += encode_batch(self._batch)
        low = max(storage.first_index, point.index + 1)
        for entry in storage.entries(low, storage.last_index + 1, NO_LIMIT):
            self._log += encode_entry(entry)
        self._log += encode_state(hard)
        self._synced = len(self._log)

    def install_snapshot(
        self, point: SnapshotPoint, state: str, storage: MemoryStorage, hard: HardState
    ) -> None:
        """Replace the entire log with a snapshot received from the leader."""
        self.save_snapshot(point, state, storage, hard)
        self._durable = {}

    def recover(self) -> MemoryStorage:
        """Read the log and truncate a torn tail, as a node does at startup."""
        segment = scan(bytes(self._log), f"node {self.node}", last=True)
        storage = MemoryStorage()
        if self.point.index:
            storage.install(self.point)
        if segment is not None:
            storage.hard = segment.hard[0]
            for _, entry in segment.entries[0]:
                storage.append([entry])
            self._log = self._log[: segment.end]
            self._batch = max(self._batch, segment.last_batch)
        self._synced = len(self._log)
        stored = storage.entries(storage.first_index, storage.last_index + 1, NO_LIMIT)
        self._durable = {entry.index: entry.term for entry in stored}
        if storage.hard.commit < self.point.index:
            storage.hard = HardState(storage.hard.term, storage.hard.vote, self.point.index)
        return storage
