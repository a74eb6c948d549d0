"""One partition's messages on disk: files that only ever grow, because only committed batches reach them.

That is what makes snapshots cheap: (file, length, checksum) names a state for good. Files are not synced
here, since the log can rebuild them; a snapshot syncs them before the log lets go of its entries. Old records are
deleted by moving the partition's start; a file that lies wholly before it is handed back, to be removed later.
Compaction changes no file either: it fills a new one, which then takes the place of some old ones.
"""

from __future__ import annotations

import os
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple

from raftlog.disk import start_writeback, storage_error
from raftlog.errors import CorruptError
from raftlog.store import record_batch
from raftlog.store.open_files import OpenFiles
from raftlog.store.partition_file import INDEX_BYTES, INDEX_SUFFIX, PartitionFile, Piece, save_indexes
from raftlog.store.record_batch import Appendable
from raftlog.store.time_search import Stretch
from raftlog.store.transaction_index import TransactionIndex

FILE_BYTES: Final = 32 << 20
"""A file takes no batch once it is this long. The same on every node, so that files are the same too."""
_READ_BYTES: Final = 64 << 10
_WRITEBACK_BYTES: Final = 1 << 20
"""The disk is given a file in steps of this size. Larger ones delay the syncs of the log for longer."""
_UNSAVED_BYTES: Final = 1 << 20
"""The index of the last file is saved once it lacks so much: a start reads less than that of each partition."""
_BUFFER_BYTES: Final = 256 << 10
"""Taken batches are written once there are so many bytes of them, when one is read, and on every tick."""


class Compacted(NamedTuple):
    """How far compaction has come: no key occurs twice before the offset end. at_ms: when it last caught up.

    The tombstones before tombstones_end have been the only records of their keys there since tombstones_at_ms.
    """

    end: int = 0
    at_ms: int = 0
    tombstones_end: int = 0
    tombstones_at_ms: int = 0


class BatchPlace(NamedTuple):
    """Where a batch lies, and how many bytes it has."""

    file: PartitionFile
    at: int
    size: int


class Partition:
    """A partition's messages. folder: its own. start, end: the first offset kept and the next one to be given.

    open_files: shared by all partitions.
    """

    def __init__(self, folder: Path, open_files: OpenFiles) -> None:
        self.folder, self._open_files = folder, open_files
        self.start = 0
        self.end = 0
        self.compacted = Compacted()
        self.transactions = TransactionIndex()
        self.on_change: Callable[[Partition], None] | None = None
        """Told when it has taken a batch, deleted records or was closed."""
        self._sealed = 0
        """The files before this offset take no more batches."""
        self._staged: list[PartitionFile] = []
        """The file that compaction is filling, if any."""
        self._files: list[PartitionFile] = []
        self._buffer = bytearray()

    # --- writing ------------------------------------------------------------------------------------------

    def append(self, batches: Iterable[Appendable], epoch: int, file_bytes: int | None = None) -> int:
        """Take batches; return the offset of their first record. They reach the file on flush().

        epoch: the leader's. file_bytes: in place of FILE_BYTES.
        """
        base = end = self.end
        buffer, full = self._buffer, file_bytes or FILE_BYTES
        file = self._files[-1] if self._files and end != self._sealed else None
        for data, last_delta, newest, _ in batches:
            if file is None or file.length + len(buffer) >= full:
                self.flush()
                self._files.append(file := self._open(Piece(end, 0, 0)))
            at = len(buffer)
            file.index(end, file.length + at, newest, epoch)
            buffer += data
            record_batch.PLACE.pack_into(buffer, at, end, len(data) - 12, epoch & 0x7FFFFFFF)
            self.end = file.end = end = end + last_delta + 1
        if len(buffer) >= _BUFFER_BYTES:
            self.flush()
        if self.on_change is not None:
            self.on_change(self)
        return base

    def flush(self) -> None:
        """Hand what was taken to the operating system, in one write."""
        if self._buffer:
            self._write(self._files[-1], self._buffer)
            self._buffer.clear()

    def _write(self, file: PartitionFile, data: bytes | bytearray) -> None:
        try:
            at, descriptor = 0, self._open_files.descriptor(file.path)
            while at < len(data):
                at += os.pwrite(descriptor, data[at:] if at else data, file.length + at)
        except OSError as error:
            raise storage_error("cannot write a partition", error) from error
        if file.length % _WRITEBACK_BYTES + len(data) >= _WRITEBACK_BYTES:
            start_writeback(file.path)
        file.grow(data)
        file.dirty = True

    def take_unsynced(self) -> list[Path]:
        """Return the files that were written since the last call."""
        dirty = [file for file in self._files + self._staged if file.dirty]
        for file in dirty:
            file.dirty = False
        return [file.path for file in dirty]

    def take_indexes(self) -> Iterator[tuple[Path, bytes]]:
        """Yield the indexes that are due, and their paths. Save them after a snapshot of this state, never before."""
        self.flush()
        for file in self._files:
            if file.length - file.saved >= (_UNSAVED_BYTES if file is self._files[-1] else 1):
                yield file.index_path, file.take_index(self.transactions)

    def pieces(self) -> list[Piece]:
        """Return what there is now, for a snapshot."""
        self.flush()
        return [file.piece for file in self._files]

    def staged(self) -> list[Piece]:
        """Return what there is of the file that compaction is filling, if any."""
        return [file.piece for file in self._staged]

    def state(self) -> dict[str, Any]:
        """Return what restore() needs, as JSON values. Versions without compaction can read it until that is used."""
        state: dict[str, Any] = {
            "start": self.start,
            "pieces": [piece if piece.generation else piece[:3] for piece in self.pieces()],
        }
        if self.transactions.open:
            state["open"] = list(self.transactions.open.items())
        return (
            {**state, "sealed": self._sealed, "staged": self.staged(), "compacted": self.compacted}
            if self._sealed
            else state
        )

    # --- deleting -----------------------------------------------------------------------------------------

    def trim(self, offset: int) -> list[Path]:
        """Delete the records before offset, which is at most end; return the files that hold no others."""
        self.flush()
        self.start = max(self.start, offset)
        self.transactions.forget_before(self.start)
        count = bisect_right(self._files, self.start, key=lambda file: file.base) - (self.start < self.end)
        dropped, self._files = self._files[:count], self._files[count:]
        if self.on_change is not None:
            self.on_change(self)
        return self._let_go(dropped) + (self.unstage() if dropped else [])

    def _let_go(self, dropped: list[PartitionFile]) -> list[Path]:
        for file in dropped:
            self._open_files.close(file.path)
        return [file.path for file in dropped] + [file.index_path for file in dropped if file.saved]

    def start_by_time(self, oldest_ms: int) -> int:
        """Return an offset before which all is older than oldest_ms, up to 8 KiB short of the first that is not.

        A file with records that have no timestamp is kept.
        """
        for file in self._files:
            if not file.is_dated:
                return file.base
            if file.newest >= oldest_ms:
                # The gap that compaction left before a record that stays has not expired: consumers may be in it.
                block = file.block_of(oldest_ms) - bool(file.generation)
                return file.offsets[block] if block > 0 else file.base
        return self.end

    def start_by_size(self, kept_bytes: int) -> int:
        """Return the start of the fewest last files that hold at least kept_bytes."""
        size = len(self._buffer)
        for file in reversed(self._files):
            size += file.length
            if size >= kept_bytes:
                return file.base
        return self.start

    # --- compacting ---------------------------------------------------------------------------------------

    def dirty_ratio(self) -> float:
        """Return the share of its bytes that lie in files with records that were never compacted."""
        dirty = len(self._buffer) + sum(file.length for file in self._files if file.end > self.compacted.end)
        return dirty / max(1, len(self._buffer) + sum(file.length for file in self._files))

    def seal(self) -> int:
        """Have the next batch begin a new file; return its offset."""
        self.flush()
        self._sealed = self.end
        return self.end

    def stage(self, base: int, generation: int, batches: bytes, *, is_first: bool) -> bool:
        """Add whole batches to the file that compaction fills; return False when that was given up."""
        if is_first and not self._staged:
            self._staged = [self._open(Piece(base, 0, 0, generation))]
        if not self._staged or (file := self._staged[0]).generation != generation:
            return False
        file.index_batches(batches, 0, len(batches), None)
        self._write(file, batches)
        return True

    def swap(self, generation: int, old: list[Piece]) -> list[Path]:
        """Put the staged file in the place of old ones and return those; none if they are no longer as given."""
        first = bisect_left(self._files, old[0].base, key=lambda file: file.base)
        replaced = self._files[first : first + len(old)]
        if [file.piece for file in replaced] != old:
            return []
        if [(file.generation, file.base, file.end) for file in self._staged] != [
            (generation, old[0].base, replaced[-1].end)
        ]:
            return []
        self._files[first : first + len(old)], self._staged = self._staged, []
        return self._let_go(replaced)

    def unstage(self) -> list[Path]:
        """Give up the staged file, and return it."""
        staged, self._staged = self._staged, []
        return self._let_go(staged)

    # --- reading ------------------------------------------------------------------------------------------

    @property
    def stable(self) -> int:
        """The last stable offset: where consumers of committed records must wait."""
        return max(self.start, self.transactions.decided_end(self.end))

    def read(self, offset: int, bytes_max: int) -> bytes:
        """Return batches from the one that holds offset on: whole ones within bytes_max, at least one.

        b"" at the end. offset must be in [start, end]. Raises CorruptError. O(bytes read + 8 KiB).
        """
        data = self._read_file(offset, bytes_max)
        # Compaction may end a file with an empty batch, and kafkajs never moves past an answer without records.
        while len(data) == record_batch.HEAD_BYTES:
            head = record_batch.parse(data)
            if (offset := head.base_offset + head.last_delta + 1) in (self.stable, self.end):
                break
            data = self._read_file(offset, bytes_max)
        return data

    def _read_file(self, offset: int, bytes_max: int) -> bytes:
        if offset >= self.end:
            return b""
        self.flush()
        at = bisect_right(self._files, offset, key=lambda file: file.base) - 1
        file = self._files[at]
        place = file.place_before(offset)
        data = self._pread(file, max(bytes_max, _READ_BYTES) + INDEX_BYTES, place)
        first = 0
        while True:
            head = record_batch.parse(data, first)
            if head.base_offset + head.last_delta >= offset:
                break
            first += head.size
            if len(data) - first < record_batch.HEAD_BYTES:
                place, first = place + first, 0
                data = self._pread(file, max(bytes_max, _READ_BYTES), place)
        if first + head.size > len(data):
            return self._pread(file, head.size, place + first)
        return _whole(data, first, max(bytes_max, head.size))

    def place_of(self, offset: int) -> BatchPlace:
        """Return the place of the batch that read() begins with; for the end, the place behind the last batch.

        The partition must not be empty. Raises CorruptError. O(8 KiB).
        """
        if offset >= self.end:
            return BatchPlace(self._files[-1], self._files[-1].length + len(self._buffer), 0)
        self.flush()
        file = self._files[bisect_right(self._files, offset, key=lambda file: file.base) - 1]
        place = file.place_before(offset)
        data, at = self._pread(file, INDEX_BYTES + record_batch.HEAD_BYTES, place), 0
        while len(data) - at >= record_batch.HEAD_BYTES:
            head = record_batch.parse(data, at)
            if head.base_offset + head.last_delta >= offset:
                return BatchPlace(file, place + at, head.size)
            at += head.size
        return BatchPlace(file, place + at, 0)  # compaction left a gap before the next entry of the index

    def _pread(self, file: PartitionFile, size: int, place: int) -> bytes:
        return file.read(self._open_files.descriptor(file.path), size, place)

    def unverified(self) -> list[PartitionFile]:
        """Return the files that this process has not read or written as a whole."""
        return [file for file in self._files if file.unverified]

    def epochs(self) -> list[tuple[int, int]]:
        """Return each leader epoch that has records left, in order, with the first of them. O(files + epochs)."""
        firsts: dict[int, int] = {}
        for file in self._files:
            for epoch, offset in file.epochs.items():
                if offset <= self.start:
                    firsts.clear()
                firsts.setdefault(epoch, offset if firsts else self.start)
        return list(firsts.items())

    def stretches(self) -> list[Stretch]:
        """Return what is not deleted of each file. O(files)."""
        self.flush()
        return [Stretch(file, file.place_before(self.start), file.length, self.start) for file in self._files]

    def around(self, asked_ms: int) -> Stretch | None:
        """Return where the first record is that is not older than asked_ms; None when there is none. O(files)."""
        # What makes a file look new enough may be deleted; then the record is in a later one.
        following = None
        for stretch in reversed(self.stretches()):
            if stretch.file.newest >= asked_ms:
                following = stretch.since(asked_ms, following)
        return following

    # --- recovery -----------------------------------------------------------------------------------------

    def restore(self, state: dict[str, Any]) -> None:
        """Go back to what state() returned, in a snapshot that is saved: cut what is behind it, remove other files.

        Raises CorruptError when what it reads does not match the snapshot. O(indexes + bytes that they do not cover).
        """
        self.close()
        self.folder.mkdir(parents=True, exist_ok=True)
        pieces, staged = (
            [Piece(*raw) for raw in part] for part in (state["pieces"], state.get("staged", ()))
        )
        wanted = {Path(piece.name).stem for piece in pieces + staged}
        for path in self.folder.iterdir():
            if path.suffix in (".log", INDEX_SUFFIX) and path.stem not in wanted:
                path.unlink(missing_ok=True)  # the collector of garbage may be at it too
        self.transactions = TransactionIndex()
        try:
            self._files = [self._restore_file(piece, self.transactions) for piece in pieces]
            self._staged = [self._restore_file(piece, None) for piece in staged]
        except OSError as error:
            raise storage_error("cannot restore a partition", error) from error
        self.transactions.open = dict(state.get("open", ()))  # their first records may be deleted
        save_indexes(self.take_indexes())
        self.start, self._sealed = state.get("start", 0), state.get("sealed", 0)
        self.end = self._files[-1].end if self._files else self.start
        self.compacted = Compacted(*state.get("compacted", ()))

    def _restore_file(self, piece: Piece, transactions: TransactionIndex | None) -> PartitionFile:
        file = self._open(piece)
        file.restore(self._open_files.descriptor(file.path), piece, transactions)
        return file

    def _open(self, piece: Piece) -> PartitionFile:
        path = self.folder / piece.name
        try:
            self.folder.mkdir(parents=True, exist_ok=True)
            self._open_files.descriptor(path, create=not piece.length)
        except FileNotFoundError as error:
            raise CorruptError(f"{path.name} in {self.folder.name} is missing") from error
        except OSError as error:
            raise storage_error("cannot open a partition's file", error) from error
        return PartitionFile(piece.base, path, piece.generation, end=piece.base)

    def close(self) -> None:
        """Close its files."""
        self._let_go(self._files)
        self.unstage()
        self._files, self._buffer = [], bytearray()
        if self.on_change is not None:
            self.on_change(self)


def _whole(data: bytes, first: int, bytes_max: int) -> bytes:
    """Return the whole batches from first on that fit bytes_max."""
    limit = min(len(data), first + bytes_max)
    at = first
    while limit - at >= record_batch.HEAD_BYTES:
        size = int.from_bytes(data[at + 8 : at + 12], "big") + 12
        if at + size > limit:
            break
        at += size
    return data[first:at]
