"""One shard's view of the write-ahead log: the location of each entry, and a cache of the newest entries."""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from raftlog.core.storage import data_bytes, limit_bytes
from raftlog.core.types import Entry, HardState, LogCompacted, Membership, SnapshotPoint
from raftlog.errors import CorruptError
from raftlog.records import BODY_MAX, HEAD, RecordKind, decode_entry, read

_READ_BYTES: Final = 1 << 20
_OFFSET: Final = 0xFFFFFFFF
_REPLACE: Final = (
    "replace the node: empty its data directory, start it with join = true, then run raftlog replace-node"
)


class ShardLog:
    """One shard's log, as the Raft core reads it through its ``Storage`` interface. Only ``Wal`` modifies entries.

    Args:
        point: The position of the shard's newest snapshot. The entries that it covers may have been dropped.
        path_of: Returns the path of the segment with a given sequence number.
        cache_bytes: The size of the cache of recent entries. Older entries are read from their segment.
    """

    def __init__(self, point: SnapshotPoint, path_of: Callable[[int], Path], cache_bytes: int) -> None:
        self.point = point
        self.hard = HardState()
        self._path_of, self._cache_bytes_max = path_of, cache_bytes
        self._start, self._start_term = 0, 0
        self._places = array("Q")
        """The location of each entry from _start + 1 onwards, packed as ``segment sequence << 32 | offset``."""
        self._term_starts: list[tuple[int, int]] = []
        """(first index, Raft term) for each series of consecutive entries with the same term. There are few of them."""
        self._cache: list[Entry] = []
        self._cache_bytes = 0

    # --- Storage ------------------------------------------------------------------------------------------

    def initial(self) -> tuple[HardState, Membership]:
        """Return the hard state and the snapshot's membership.

        The term and commit index are at least the snapshot's.
        """
        hard = self.hard
        commit = max(hard.commit, self.point.index)
        term = max(hard.term, self.point.term)
        return HardState(term, hard.vote if term == hard.term else 0, commit), self.point.membership

    @property
    def first_index(self) -> int:
        return self._start + 1

    @property
    def last_index(self) -> int:
        return self._start + len(self._places)

    def term(self, index: int) -> int:
        if index == self._start:
            return self._start_term
        if index < self._start:
            raise LogCompacted(index)
        if index >= self._term_starts[-1][0]:
            return self._term_starts[-1][1]
        return self._term_starts[bisect_right(self._term_starts, index, key=lambda run: run[0]) - 1][1]

    def entries(self, low: int, high: int, bytes_max: int) -> Sequence[Entry]:
        """Return the first entries in [low, high) that fit in ``bytes_max``, and at least one entry.

        The entries come from the cache or from one read of a segment, so fewer may be returned than would fit.
        """
        if low < self.first_index:
            raise LogCompacted(low)
        cached_from = self.last_index - len(self._cache) + 1
        if low >= cached_from:
            return limit_bytes(self._cache[low - cached_from : high - cached_from], bytes_max)
        return limit_bytes(self._read(low, min(high, cached_from), bytes_max), bytes_max)

    def snapshot(self) -> SnapshotPoint | None:
        return self.point if self.point.index else None

    def _read(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return the entries from ``low`` onwards that one disk read covers, skipping the records of other shards."""
        first = self._places[low - self._start - 1]
        path = self._path_of(first >> 32)
        with path.open("rb") as file:
            file.seek(first & _OFFSET)
            data = file.read(min(max(bytes_max, 4096), _READ_BYTES))
            if len(data) >= HEAD.size:  # The first entry may be larger than the read.
                data += file.read(max(0, HEAD.size + min(HEAD.unpack_from(data)[1], BODY_MAX) - len(data)))
        entries: list[Entry] = []
        for index in range(low, high):
            at = self._places[index - self._start - 1] - first
            record = read(data, at)
            if record is None or record[0] != RecordKind.ENTRY:
                break
            entries.append(decode_entry(data, at, record[1], record[2]))
        if not entries or (entries[0].index, entries[-1].index) != (low, low + len(entries) - 1):
            raise CorruptError(f"entry {low} cannot be read back from {path.name}")
        return entries

    # --- recovery -----------------------------------------------------------------------------------------

    def replay(self, entry: Entry, sequence: int, offset: int) -> None:
        """Add an entry during recovery.

        The log may start at any index, because older segments may have been deleted.
        """
        if not self._start_term and (not self._places or entry.index <= self._start):
            self.forget_before(entry.index - 1, 0)
        self.put([entry], sequence, offset)

    def meet_snapshot(self) -> bool:
        """Reconcile the recovered log with the newest snapshot, and return whether the snapshot replaced its entries.

        Raises CorruptError if committed entries are in neither of them.
        """
        point, is_replaced = self.point, False
        if point.index and point.index >= self._start:
            if point.index <= self.last_index and self.term(point.index) in (point.term, 0):
                self.drop_through(point.index)
                self._start_term = point.term
            else:
                # The snapshot came from a leader, and the node crashed before it reset its log. The log's
                # entries are stale.
                is_replaced = self.last_index > 0
                self.forget_before(point.index, point.term)
        if self._start > point.index:
            raise CorruptError(
                f"the log starts after {self._start}, but the newest snapshot ends at {point.index}",
                hint=f"the snapshots directory is damaged; {_REPLACE}",
            )
        if self.hard.commit > self.last_index:
            raise CorruptError(
                f"entries up to {self.hard.commit} were committed, but the log ends at {self.last_index}",
                hint=f"the end of the log is damaged, or a snapshot is missing; {_REPLACE}",
            )
        return is_replaced

    # --- changing -----------------------------------------------------------------------------------------

    @property
    def oldest_segment(self) -> int | None:
        """The sequence number of the oldest segment that this shard needs, or None if it has no entries."""
        return self._places[0] >> 32 if self._places else None

    def put(self, entries: Sequence[Entry], sequence: int, offset: int) -> int:
        """Record that encoded entries are stored consecutively from ``offset``, and return the offset of their end.

        They replace any existing entries from their first index onwards.
        """
        places, term_starts = self._places, self._term_starts
        for entry in entries:
            index, place = entry.index, sequence << 32 | offset
            offset += len(entry.record)
            if index != self._start + len(places) + 1:
                if index <= self._start:
                    continue  # A snapshot covers this entry.
                if index > self.last_index:
                    raise CorruptError(
                        f"entry {index} follows {self.last_index}: the entries between them are missing"
                    )
                self._truncate(index)
            places.append(place)
            if not term_starts or term_starts[-1][1] != entry.term:
                term_starts.append((index, entry.term))
            self._cache.append(entry)
            self._cache_bytes += len(entry.data)
        while self._cache_bytes > self._cache_bytes_max and len(self._cache) > 1:
            self._evict()
        return offset

    def _truncate(self, index: int) -> None:
        """Drop the entry at ``index`` and all later entries (Raft §5.3)."""
        gone = self.last_index - index + 1
        del self._places[len(self._places) - gone :]
        dropped = self._cache[-gone:] if gone < len(self._cache) else self._cache
        self._cache_bytes -= data_bytes(dropped)
        del self._cache[max(0, len(self._cache) - gone) :]
        while self._term_starts and self._term_starts[-1][0] >= index:
            self._term_starts.pop()

    def _evict(self) -> None:
        """Drop the older half of the cache. Those entries are read from disk when they are needed."""
        half = len(self._cache) // 2
        self._cache_bytes -= data_bytes(self._cache[:half])
        del self._cache[:half]

    def forget_before(self, index: int, term: int) -> None:
        """Drop all entries, so that the log continues at ``index`` + 1."""
        self._start, self._start_term = index, term
        self._places = array("Q")
        self._term_starts, self._cache, self._cache_bytes = [], [], 0

    def drop_through(self, index: int) -> None:
        """Drop the entries up to ``index``, which must be in this log and covered by a snapshot."""
        term = self.term(index)
        cached_from = self.last_index - len(self._cache) + 1
        del self._places[: index - self._start]
        if index >= cached_from:
            dropped = self._cache[: index - cached_from + 1]
            self._cache_bytes -= data_bytes(dropped)
            del self._cache[: len(dropped)]
        keep = bisect_right(self._term_starts, index + 1, key=lambda run: run[0]) - 1
        self._term_starts = self._term_starts[max(0, keep) :]
        self._start, self._start_term = index, term
        # Raise the commit index to ``index``. Once the entries are deleted from disk, only the commit index tells
        # recovery that a snapshot must cover them.
        self.hard = replace(self.hard, commit=max(self.hard.commit, index))
