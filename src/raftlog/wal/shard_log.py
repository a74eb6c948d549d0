"""One shard's entries in the write-ahead log: where each lies, and the newest of them in memory."""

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
    """The core's Storage. Only Wal changes its entries.

    point: the shard's newest snapshot, whose entries may be gone. path_of: a segment's file by its sequence number.
    cache_bytes: so much of the newest entries stays in memory; older ones are read back from their segment.
    """

    def __init__(self, point: SnapshotPoint, path_of: Callable[[int], Path], cache_bytes: int) -> None:
        self.point = point
        self.hard = HardState()
        self._path_of, self._cache_bytes_max = path_of, cache_bytes
        self._start, self._start_term = 0, 0
        self._places = array("Q")
        """Segment sequence << 32 | offset of each entry from _start + 1 on."""
        self._term_starts: list[tuple[int, int]] = []
        """(first index, term) of each run of equal terms: a log has few."""
        self._cache: list[Entry] = []
        self._cache_bytes = 0

    # --- Storage ------------------------------------------------------------------------------------------

    def initial(self) -> tuple[HardState, Membership]:
        """Return the hard state, at least as far as the snapshot, and the snapshot's membership."""
        hard = self.hard
        commit = max(hard.commit, self.point.index)
        term = max(hard.term, self.point.term)
        return HardState(term, hard.vote if term == hard.term else 0, commit), self.point.membership

    @property
    def first_index(self) -> int:
        """The first index present."""
        return self._start + 1

    @property
    def last_index(self) -> int:
        """The last index present."""
        return self._start + len(self._places)

    def term(self, index: int) -> int:
        """Return the term at index."""
        if index == self._start:
            return self._start_term
        if index < self._start:
            raise LogCompacted(index)
        if index >= self._term_starts[-1][0]:
            return self._term_starts[-1][1]
        return self._term_starts[bisect_right(self._term_starts, index, key=lambda run: run[0]) - 1][1]

    def entries(self, low: int, high: int, bytes_max: int) -> Sequence[Entry]:
        """Return [low, high) within bytes_max, from memory where it is there, else from one segment."""
        if low < self.first_index:
            raise LogCompacted(low)
        cached_from = self.last_index - len(self._cache) + 1
        if low >= cached_from:
            return limit_bytes(self._cache[low - cached_from : high - cached_from], bytes_max)
        return limit_bytes(self._read(low, min(high, cached_from), bytes_max), bytes_max)

    def snapshot(self) -> SnapshotPoint | None:
        """Return the newest snapshot."""
        return self.point if self.point.index else None

    def _read(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return the entries from low on that lie within one read; those of other shards may lie between them."""
        first = self._places[low - self._start - 1]
        path = self._path_of(first >> 32)
        with path.open("rb") as file:
            file.seek(first & _OFFSET)
            data = file.read(min(max(bytes_max, 4096), _READ_BYTES))
            if len(data) >= HEAD.size:  # one entry may be larger than the read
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
        """Take an entry that a scan has found. The segments before may be gone, with the beginning of the log."""
        if not self._start_term and (not self._places or entry.index <= self._start):
            self.forget_before(entry.index - 1, 0)
        self.put([entry], sequence, offset)

    def meet_snapshot(self) -> bool:
        """Bring log and newest snapshot together; return whether the snapshot has replaced what the log held.

        Raises CorruptError when what was committed is in neither.
        """
        point, is_replaced = self.point, False
        if point.index and point.index >= self._start:
            if point.index <= self.last_index and self.term(point.index) in (point.term, 0):
                self.drop_through(point.index)
                self._start_term = point.term
            else:
                # It was received from a leader and the node died before its log was reset: what the log holds
                # is stale.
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
        """The sequence number of the first segment that it needs, None when it has no entries."""
        return self._places[0] >> 32 if self._places else None

    def put(self, entries: Sequence[Entry], sequence: int, offset: int) -> int:
        """Note that encoded entries lie one behind the other from offset on; return where they end.

        They replace those at and behind their indices.
        """
        places, term_starts = self._places, self._term_starts
        for entry in entries:
            index, place = entry.index, sequence << 32 | offset
            offset += len(entry.record)
            if index != self._start + len(places) + 1:
                if index <= self._start:
                    continue  # a snapshot covers it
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
        """Forget index and all behind it (Raft §5.3)."""
        gone = self.last_index - index + 1
        del self._places[len(self._places) - gone :]
        dropped = self._cache[-gone:] if gone < len(self._cache) else self._cache
        self._cache_bytes -= data_bytes(dropped)
        del self._cache[max(0, len(self._cache) - gone) :]
        while self._term_starts and self._term_starts[-1][0] >= index:
            self._term_starts.pop()

    def _evict(self) -> None:
        """Drop the older half of the cache; what it held is read back from disk when it is asked for."""
        half = len(self._cache) // 2
        self._cache_bytes -= data_bytes(self._cache[:half])
        del self._cache[:half]

    def forget_before(self, index: int, term: int) -> None:
        """Forget all entries; the next one follows index."""
        self._start, self._start_term = index, term
        self._places = array("Q")
        self._term_starts, self._cache, self._cache_bytes = [], [], 0

    def drop_through(self, index: int) -> None:
        """Forget the entries up to index, which this log holds and a snapshot covers."""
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
        # Once the entries are off the disk, this alone shows that a snapshot must be there.
        self.hard = replace(self.hard, commit=max(self.hard.commit, index))
