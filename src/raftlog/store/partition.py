"""One partition's messages on disk. Its files are append-only, because only committed batches are written.

That makes snapshots cheap, since a file name, a length and a checksum identify the data permanently. Files
are not synced here, because the Raft log can rebuild them. A snapshot syncs them before the log drops its
entries.

Old records are deleted by advancing the partition's start offset. Files that lie entirely before it are
returned to the caller, which deletes them later. Compaction does not modify files either. It writes a new
file, which then replaces some old ones.
"""

from __future__ import annotations

import os
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple

from raftlog._compat.store import ReleasedPartition
from raftlog.disk import start_writeback, storage_error
from raftlog.errors import CorruptError
from raftlog.store import record_batch
from raftlog.store.open_files import OpenFiles
from raftlog.store.partition_file import INDEX_BYTES, INDEX_SUFFIX, PartitionFile, Piece, save_indexes
from raftlog.store.record_batch import Appendable
from raftlog.store.time_search import Stretch
from raftlog.store.transaction_index import TransactionIndex

FILE_BYTES: Final = 32 << 20
"""The default size at which a file is closed to new batches. It is the same on every node, so that the files match."""
_READ_BYTES: Final = 64 << 10
_WRITEBACK_BYTES: Final = 1 << 20
"""Writeback to disk is started each time a file has grown by this many bytes.

With a larger value, each writeback would delay the WAL's syncs for longer.
"""
_UNSAVED_BYTES: Final = 1 << 20
"""The index of a partition's last file is saved with a snapshot only once the file has grown by this many bytes.

This limits how much data a restart must read to rebuild the rest of the index.
"""
_BUFFER_BYTES: Final = 256 << 10
"""Buffered batches are written when they reach this size, before a read, and on every tick."""


class Compacted(NamedTuple):
    """The progress of compaction in a partition.

    Attributes:
        end: The offset up to which the partition is compacted. No key occurs twice before it, except in
            batches that compaction could not read or rewrite.
        at_ms: When compaction last caught up with the partition.
        tombstones_end: The offset before which tombstones are waiting to expire, or 0 if none are. The older
            records with their keys have already been removed.
        tombstones_at_ms: When the tombstones before ``tombstones_end`` began to wait. They expire
            ``delete.retention.ms`` later.
    """

    end: int = 0
    at_ms: int = 0
    tombstones_end: int = 0
    tombstones_at_ms: int = 0


class BatchPlace(NamedTuple):
    """The file, byte position and size of a batch."""

    file: PartitionFile
    at: int
    size: int


class Partition(ReleasedPartition):
    """The messages of one partition.

    Args:
        folder: The partition's own directory.
        open_files: The descriptor cache that all partitions of the shard share.

    Attributes:
        start: The log start offset, before which all records are deleted.
        end: The log end offset, which the next record gets.
    """

    def __init__(self, folder: Path, open_files: OpenFiles) -> None:
        self.folder, self._open_files = folder, open_files
        self.start = 0
        self.end = 0
        self.compacted = Compacted()
        self.transactions = TransactionIndex()
        self.on_change: Callable[[Partition], None] | None = None
        """Called after batches are appended, after records are deleted, and when the partition is closed."""
        self._sealed = 0
        """The files before this offset accept no more batches."""
        self._staged: list[PartitionFile] = []
        """The file that compaction is writing, if any."""
        self._files: list[PartitionFile] = []
        self._buffer = bytearray()

    # --- writing ------------------------------------------------------------------------------------------

    def append(self, batches: Iterable[Appendable], epoch: int, file_bytes: int | None = None) -> int:
        """Append batches, and return the offset of their first record. They are buffered until ``flush()``.

        Args:
            epoch: The leader epoch to write into each batch.
            file_bytes: Overrides FILE_BYTES.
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
        """Write the buffered batches to the last file, without syncing it."""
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
        """Return the files still in use that were written since the last call."""
        dirty = [file for file in self._files + self._staged if file.dirty]
        for file in dirty:
            file.dirty = False
        return [file.path for file in dirty]

    def take_indexes(self) -> Iterator[tuple[Path, bytes]]:
        """Yield the path and content of each index that needs saving.

        The indexes must not be saved until a snapshot of the current state has been saved.
        """
        self.flush()
        for file in self._files:
            if file.length - file.saved >= (_UNSAVED_BYTES if file is self._files[-1] else 1):
                yield file.index_path, file.take_index(self.transactions)

    def pieces(self) -> list[Piece]:
        """Flush, and return the current length and checksum of each file, for a snapshot."""
        self.flush()
        return [file.piece for file in self._files]

    def staged(self) -> list[Piece]:
        """Return the current length and checksum of the file that compaction is writing, if any."""
        return [file.piece for file in self._staged]

    def state(self) -> dict[str, Any]:
        """Return the input for ``restore()``, as JSON values.

        Versions that predate compaction can read the result as long as the partition has never been compacted.
        """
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
        """Delete the records before ``offset``, which must not exceed ``end``. Return the files that are now unused."""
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
        """Return an offset before which all records are older than ``oldest_ms``.

        The result comes from the index, so it can be about 8 KiB before the first newer record. A file that
        contains records without a timestamp is kept.
        """
        for file in self._files:
            if not file.is_dated:
                return file.base
            if file.newest >= oldest_ms:
                # Compaction leaves gaps in the offsets. The gap before a record that is kept must be kept too,
                # because a consumer's position may be inside it. So, in a compacted file, go back one more index
                # entry.
                block = file.block_of(oldest_ms) - bool(file.generation)
                return file.offsets[block] if block > 0 else file.base
        return self.end

    def start_by_size(self, kept_bytes: int) -> int:
        """Return the offset before which records can be deleted while at least ``kept_bytes`` remain.

        Only whole files are deleted. If the partition is smaller than that, return the current start offset.
        """
        size = len(self._buffer)
        for file in reversed(self._files):
            size += file.length
            if size >= kept_bytes:
                return file.base
        return self.start

    # --- compacting ---------------------------------------------------------------------------------------

    def dirty_ratio(self) -> float:
        """Return the fraction of the partition's bytes that are in files with records that were never compacted."""
        dirty = len(self._buffer) + sum(file.length for file in self._files if file.end > self.compacted.end)
        return dirty / max(1, len(self._buffer) + sum(file.length for file in self._files))

    def seal(self) -> int:
        """Make the next batch start a new file, and return that batch's offset."""
        self.flush()
        self._sealed = self.end
        return self.end

    def stage(self, base: int, generation: int, batches: bytes, *, is_first: bool) -> bool:
        """Append complete batches to the file that compaction is writing. Return False if that file was abandoned."""
        if is_first and not self._staged:
            self._staged = [self._open(Piece(base, 0, 0, generation))]
        if not self._staged or (file := self._staged[0]).generation != generation:
            return False
        file.index_batches(batches, 0, len(batches), None)
        self._write(file, batches)
        return True

    def swap(self, generation: int, old: list[Piece]) -> list[Path]:
        """Replace the ``old`` files with the staged file, which compaction wrote. Return the paths to delete.

        If the files no longer match ``old`` or the staged file does not cover them, nothing changes and the
        result is empty.
        """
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
        """Abandon the file that compaction is writing, if any, and return the paths to delete."""
        staged, self._staged = self._staged, []
        return self._let_go(staged)

    # --- reading ------------------------------------------------------------------------------------------

    @property
    def stable(self) -> int:
        """The last stable offset, up to which read_committed consumers may read."""
        return max(self.start, self.transactions.decided_end(self.end))

    def read(self, offset: int, bytes_max: int) -> bytes:
        """Return complete batches that fit in ``bytes_max``, starting with the one that contains ``offset``.

        At least one batch is returned, except at the end of the partition, where the result is b"".
        ``offset`` must be in [start, end]. Raises CorruptError.
        """
        data = self._read_file(offset, bytes_max)
        # Compaction can end a file with an empty batch. Skip it, because kafkajs never advances past a
        # response without records.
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
        """Return the location of the batch that contains ``offset``.

        If ``offset`` is the partition's end offset, return the position after the last batch.

        The partition must not be empty. Raises CorruptError. Reads about 8 KiB.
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
        return BatchPlace(file, place + at, 0)  # Compaction left an offset gap before the next index entry.

    def _pread(self, file: PartitionFile, size: int, place: int) -> bytes:
        return file.read(self._open_files.descriptor(file.path), size, place)

    def unverified(self) -> list[PartitionFile]:
        """Return the files with parts that this process has neither written nor verified."""
        return [file for file in self._files if file.unverified]

    def epochs(self) -> list[tuple[int, int]]:
        """Return each leader epoch that still has records, in order, with its first offset. O(files + epochs)."""
        firsts: dict[int, int] = {}
        for file in self._files:
            for epoch, offset in file.epochs.items():
                if offset <= self.start:
                    firsts.clear()
                firsts.setdefault(epoch, offset if firsts else self.start)
        return list(firsts.items())

    def stretches(self) -> list[Stretch]:
        """Return the part of each file that holds undeleted records. O(files)."""
        self.flush()
        return [Stretch(file, file.place_before(self.start), file.length, self.start) for file in self._files]

    def around(self, asked_ms: int) -> Stretch | None:
        """Return where to search for the first record at or after ``asked_ms``, or None if there is none. O(files)."""
        # A file's newest timestamp may belong to a deleted record. The search then continues in the later
        # files.
        following = None
        for stretch in reversed(self.stretches()):
            if stretch.file.newest >= asked_ms:
                following = stretch.since(asked_ms, following)
        return following

    # --- recovery -----------------------------------------------------------------------------------------

    def restore(self, state: dict[str, Any]) -> None:
        """Restore the result of ``state()`` from a saved snapshot, truncating longer files and deleting unlisted ones.

        Raises CorruptError if the data that it reads does not match the snapshot. It reads the saved indexes, and
        the parts of the files that those indexes do not cover.
        """
        self.close()
        self.folder.mkdir(parents=True, exist_ok=True)
        pieces, staged = (
            [Piece(*raw) for raw in part] for part in (state["pieces"], state.get("staged", ()))
        )
        wanted = {Path(piece.name).stem for piece in pieces + staged}
        for path in self.folder.iterdir():
            if path.suffix in (".log", INDEX_SUFFIX) and path.stem not in wanted:
                # The snapshotter's garbage collection may be deleting the same file.
                path.unlink(missing_ok=True)
        self.transactions = TransactionIndex()
        try:
            self._files = [self._restore_file(piece, self.transactions) for piece in pieces]
            self._staged = [self._restore_file(piece, None) for piece in staged]
        except OSError as error:
            raise storage_error("cannot restore a partition", error) from error
        # Take the open transactions from the snapshot instead of the files, because their first records may
        # have been deleted.
        self.transactions.open = dict(state.get("open", ()))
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
        self._let_go(self._files)
        self.unstage()
        self._files, self._buffer = [], bytearray()
        if self.on_change is not None:
            self.on_change(self)


def _whole(data: bytes, first: int, bytes_max: int) -> bytes:
    """Return the complete batches from position ``first`` onwards that fit in ``bytes_max``."""
    limit = min(len(data), first + bytes_max)
    at = first
    while limit - at >= record_batch.HEAD_BYTES:
        size = int.from_bytes(data[at + 8 : at + 12], "big") + 12
        if at + size > limit:
            break
        at += size
    return data[first:at]
