"""One file of a partition, with its index: where the batches lie, and the checksum of each chunk.

The index is saved beside the file, so that a start need not read the messages. It is only a cache: it is never synced,
and without an intact one the file is read as a whole. What a start did not read is verified before it is served.
"""

from __future__ import annotations

import contextlib
import logging
import os
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from zlib_ng.zlib_ng import crc32

from raftlog.errors import CorruptError
from raftlog.store import record_batch
from raftlog.store.transaction_index import TransactionIndex

log = logging.getLogger("raftlog")

INDEX_BYTES: Final = 8 << 10
"""Between two entries of the index. The same on every node: retention by time cuts at them."""
INDEX_SUFFIX: Final = ".index"
_CHUNK_BYTES: Final = 256 << 10
"""About so much is read to verify one message."""
_OVERLAP_BYTES: Final = 1 << 10
"""Read beyond a chunk, so that a header or a transaction's marker that begins in it is whole."""
_FORMAT: Final = 1
_CRC: Final = 0xFFFFFFFF


class Piece(NamedTuple):
    """A file of a partition up to a length, as a snapshot names it. base: the first offset in it.

    generation: for a file made by compaction, the index of the entry that began it.
    """

    base: int
    length: int
    crc: int
    generation: int = 0

    @property
    def name(self) -> str:
        """The file's name."""
        return f"{self.base:020d}-{self.generation}.log" if self.generation else f"{self.base:020d}.log"


@dataclass(slots=True)
class PartitionFile:
    """What is known of a file. base, end: its first offset and the one after its last. length, crc: of its bytes."""

    base: int
    path: Path
    generation: int = 0
    end: int = 0
    length: int = 0
    crc: int = 0
    dirty: bool = False
    offsets: array[int] = field(default_factory=lambda: array("q"))
    places: array[int] = field(default_factory=lambda: array("q"))
    newest_before: array[int] = field(default_factory=lambda: array("q"))
    """The latest timestamp of all that the file has before that place: it never falls, so it can be searched."""
    indexed_to: int = -INDEX_BYTES
    newest: int = -1
    is_dated: bool = True
    """Whether every batch has a timestamp."""
    epochs: dict[int, int] = field(default_factory=dict)
    """The first offset of each leader epoch."""
    chunks: array[int] = field(default_factory=lambda: array("q", [0]))
    """Where each chunk begins << 32 | the checksum of all before it."""
    unverified: set[int] = field(default_factory=set)
    """The numbers of the chunks that this process has neither written nor read."""
    saved: int = 0
    """How many of its bytes the saved index covers."""

    @property
    def piece(self) -> Piece:
        """What has been written of it."""
        return Piece(self.base, self.length, self.crc, self.generation)

    @property
    def index_path(self) -> Path:
        """Where its index is saved."""
        return self.path.with_suffix(INDEX_SUFFIX)

    # --- indexing -----------------------------------------------------------------------------------------

    def index(self, offset: int, place: int, newest: int, epoch: int) -> None:
        """Note a batch. newest: its latest timestamp. epoch: its leader's."""
        if epoch not in self.epochs:
            self.epochs[epoch] = offset
        if place - self.indexed_to >= INDEX_BYTES:
            self.offsets.append(offset)
            self.places.append(place)
            self.newest_before.append(self.newest)
            self.indexed_to = place
        if newest > self.newest:
            self.newest = newest
        elif newest < 0:
            self.is_dated = False

    def index_batches(self, data: bytes, at: int, end: int, transactions: TransactionIndex | None) -> int:
        """Note the batches that begin in data[at:end]; return where the next one begins. data continues the file."""
        end = min(end, len(data) - record_batch.HEAD_BYTES + 1)
        while at < end:
            base, length, epoch, flags, last_delta, newest = record_batch.INDEXED.unpack_from(data, at)
            self.index(base, self.length + at, newest, epoch)
            if flags & record_batch.TRANSACTIONAL and transactions is not None:
                transactions.note(record_batch.parse(data, at), base, data, at)
            self.end = base + last_delta + 1
            at += length + 12
        return at

    def grow(self, data: bytes | bytearray | memoryview) -> None:
        """Note bytes that now lie at its end. All or nothing: a flush that fails for a client's fetch is done again."""
        length, crc = self.length + len(data), crc32(data, self.crc)
        if length - (self.chunks[-1] >> 32) >= _CHUNK_BYTES:
            self.chunks.append(length << 32 | crc)
        self.length, self.crc = length, crc

    def place_before(self, offset: int) -> int:
        """Return the place of the last entry of the index that is not after an offset, else that of the first."""
        return self.places[max(0, bisect_right(self.offsets, offset) - 1)]

    def block_of(self, at_ms: int) -> int:
        """Return the last entry of the index before which all records are older than at_ms."""
        return max(0, bisect_left(self.newest_before, at_ms) - 1)

    # --- saving and restoring -----------------------------------------------------------------------------

    def take_index(self, transactions: TransactionIndex) -> bytes:
        """Return the bytes of its index, to be saved: lists of 64-bit numbers, each after its length, and a CRC."""
        last = self.length << 32 | self.crc
        numbers = array("q", [_FORMAT])
        for part in (
            (self.end, self.newest, self.is_dated),
            self.chunks if self.chunks[-1] == last else [*self.chunks, last],
            self.offsets,
            self.places,
            self.newest_before,
            [*chain.from_iterable(self.epochs.items())],
            *transactions.excerpt(self.base, self.end),
        ):
            numbers.append(len(part))
            numbers.extend(part)
        numbers.append(crc32(numbers))
        self.saved = self.length
        return numbers.tobytes()

    def restore(self, descriptor: int, piece: Piece, transactions: TransactionIndex | None) -> None:
        """Become what a snapshot names: cut off what is behind that, and read what the saved index does not cover.

        transactions: as the files before left them. Raises CorruptError or OSError. O(index + bytes read).
        """
        surplus = os.fstat(descriptor).st_size - piece.length
        if surplus < 0:
            raise self._damage()
        if surplus:
            os.ftruncate(descriptor, piece.length)
        if transactions is not None:
            self._load_index(piece.length, transactions)
        os.posix_fadvise(descriptor, self.length, 0, os.POSIX_FADV_WILLNEED)
        at = 0
        while chunk := os.pread(descriptor, _CHUNK_BYTES + _OVERLAP_BYTES, self.length):
            size = min(len(chunk), _CHUNK_BYTES)
            at = self.index_batches(chunk, at, size, transactions) - size
            self.grow(memoryview(chunk)[:size])
        if self.crc != piece.crc or at:
            raise self._damage()

    def _load_index(self, length_max: int, transactions: TransactionIndex) -> None:
        parts = _read_index(self.index_path)
        if not parts or parts[1][-1] >> 32 > length_max:
            return
        scalars, self.chunks, self.offsets, self.places, self.newest_before, epochs, aborted, unended = parts
        self.end, self.newest, self.is_dated = scalars[0], scalars[1], bool(scalars[2])
        self.length = self.saved = self.chunks[-1] >> 32
        self.crc, self.indexed_to = self.chunks[-1] & _CRC, self.places[-1]
        self.epochs = dict(zip(epochs[::2], epochs[1::2], strict=True))
        self.unverified = set(range(len(self.chunks) - 1))
        transactions.resume(aborted, unended)

    # --- verifying ----------------------------------------------------------------------------------------

    def read(self, descriptor: int, size: int, place: int) -> bytes:
        """Return up to size bytes from place on, verified. From any thread. Raises CorruptError or OSError."""
        if self.unverified:
            self.verify(descriptor, place, place + size)
        return os.pread(descriptor, size, place)

    def verify(self, descriptor: int, start: int, end: int) -> None:
        """Verify the bytes from start to end, where that was not done before. From any thread.

        Raises CorruptError. O(bytes + a chunk) the first time.
        """
        chunks = self.chunks
        for number in range(bisect_right(chunks, start << 32 | _CRC) - 1, bisect_left(chunks, end << 32)):
            if number in self.unverified:
                before, after = chunks[number : number + 2]
                try:
                    data = os.pread(descriptor, (after >> 32) - (before >> 32), before >> 32)
                except OSError as error:
                    raise self._damage(f"cannot be read: {error.strerror}") from error
                if crc32(data, before & _CRC) != after & _CRC:
                    raise self._damage()
                self.unverified.discard(number)

    def _damage(self, what: str = "does not match the snapshot") -> CorruptError:
        with contextlib.suppress(OSError):
            self.index_path.unlink()  # so that the next start reads the file, and refuses
        return CorruptError(
            f"{self.path} {what}",
            hint="replace the node: empty its data directory, start it with join = true, then run raftlog replace-node",
        )


def save_indexes(indexes: Iterable[tuple[Path, bytes]]) -> None:
    """Write indexes to their paths, as far as the disk lets it."""
    for path, index in indexes:
        try:
            path.write_bytes(index)
        except OSError as error:
            log.warning("cannot save an index, so it will be rebuilt at the next start: %s", error)


def _read_index(path: Path) -> Sequence[array[int]]:
    """Return the lists of a saved index; none unless it is intact, and of this format and byte order."""
    try:
        numbers = array("q", path.read_bytes())
    except (OSError, ValueError):
        return []
    if len(numbers) < 2 or numbers[0] != _FORMAT or numbers.pop() != crc32(numbers):
        return []
    parts, at = [], 1
    while at < len(numbers):
        start, at = at + 1, at + 1 + numbers[at]
        parts.append(numbers[start:at])
    return parts
