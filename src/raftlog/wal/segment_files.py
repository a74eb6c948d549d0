"""The files of the write-ahead log. Every call here may wait for the disk, for a second or more when it is busy."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final

from raftlog.disk import storage_error, sync_folder

GROW_BYTES: Final = 256 << 10
"""Segments grow in steps: a sync of bytes inside the file need not sync its size as well."""
_SMALL_BATCH_BYTES: Final = 32 << 10


class SegmentFiles:
    """Makes segments in a folder and appends to the newest. sync: False only in tests that want to lose messages."""

    def __init__(self, folder: Path, *, sync: bool) -> None:
        self._folder, self._sync = folder, sync
        self._file = -1
        self._written = self._allocated = 0

    def path(self, sequence: int) -> Path:
        """Return the file of a segment."""
        return self._folder / f"{sequence:016d}.wal"

    def create(self, sequence: int, header: bytes) -> None:
        """Close the open segment and open a new one. Raises StorageError.

        It gets its name only once its header is durable: that of many shards spans several sectors, and could be torn.
        """
        try:
            self.close()
            unnamed = self._folder / "next.tmp"
            self._file = os.open(unnamed, os.O_CREAT | os.O_TRUNC | os.O_WRONLY, 0o640)
            os.posix_fallocate(self._file, 0, GROW_BYTES)
            os.pwrite(self._file, header, 0)
            self._allocated, self._written = GROW_BYTES, len(header)
            if self._sync:
                os.fdatasync(self._file)
            unnamed.rename(self.path(sequence))
            if self._sync:
                sync_folder(self._folder)
        except OSError as error:
            self.close()  # nothing may be acknowledged from a file that has no name
            raise storage_error("cannot create a log segment", error) from error

    def append(self, data: bytes) -> None:
        """Write to the open segment, durably. Raises StorageError."""
        try:
            while self._written + len(data) > self._allocated:
                self._grow(with_zeros=len(data) < _SMALL_BATCH_BYTES)
            view = memoryview(data)
            while view:
                written = os.pwrite(self._file, view, self._written)
                self._written += written
                view = view[written:]
            if self._sync:
                os.fdatasync(self._file)
        except OSError as error:
            raise storage_error("cannot write the log", error) from error

    def _grow(self, *, with_zeros: bool) -> None:
        """Reserve more of the open segment.

        The first write to a block that is only reserved changes metadata, which its sync must then write as well.
        Writing zeros does that for all blocks at once; for large batches it would only double the bytes.
        """
        os.posix_fallocate(self._file, self._allocated, GROW_BYTES)
        if with_zeros:
            os.pwrite(self._file, bytes(GROW_BYTES), self._allocated)
        self._allocated += GROW_BYTES

    def seal(self, path: Path, end: int) -> None:
        """Cut a segment of an earlier process at end, durably. Raises OSError."""
        with path.open("r+b") as file:
            file.truncate(end)
            if self._sync:
                os.fsync(file.fileno())

    def close(self) -> None:
        """Close the open segment, giving back the space it did not use."""
        if self._file >= 0:
            with contextlib.suppress(OSError):
                os.ftruncate(self._file, self._written)
            os.close(self._file)
            self._file = -1
