"""Gives back the memory of the zeros in a host's WAL files, which are a fifth of a lab. No file's content changes."""

from __future__ import annotations

import contextlib
import errno
import mmap
import os
import re
from pathlib import Path
from typing import Final

_SEGMENT: Final = re.compile(r"[0-9A-F]{24}(\.partial)?")
_CHUNK_BYTES: Final = 2**19
_MARGIN_BYTES: Final = 2**21
"""The zeros that are kept after a file's last record, because the server may be writing there."""


def release_blank_wal(root: Path) -> None:
    """Make the WAL files below a host's root sparse. The host's servers must be healthy, and have no load."""
    # The root itself is a symlink. No other is followed, because it could lead out of the lab.
    for _path, directories, names, directory in os.fwalk(f"{root}/"):
        if "PG_VERSION" in names:  # most of a host's files are tables
            directories[:] = [name for name in directories if name not in ("base", "global")]
        for name in filter(_SEGMENT.fullmatch, names):
            with contextlib.suppress(OSError):  # the file has just been removed
                descriptor = os.open(name, os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=directory)
                with os.fdopen(descriptor, "rb"):
                    _release_end(descriptor)


def _end_of_data(descriptor: int, size: int) -> int:
    """Return the end of the last chunk that takes memory, so that the holes of an earlier release are not read."""
    end = 0
    try:
        while end < size:
            end = os.lseek(descriptor, os.lseek(descriptor, end, os.SEEK_DATA), os.SEEK_HOLE)
    except OSError as error:
        if error.errno != errno.ENXIO:  # ENXIO means that only a hole follows
            raise
    return min(size, end + -end % _CHUNK_BYTES)


def _release_end(descriptor: int) -> None:
    size, blank = os.fstat(descriptor).st_size, bytes(_CHUNK_BYTES)
    if size % _CHUNK_BYTES:
        return
    used = _end_of_data(descriptor, size)
    allocated = used
    while used and os.pread(descriptor, _CHUNK_BYTES, used - _CHUNK_BYTES) == blank:
        used -= _CHUNK_BYTES
    if used + _MARGIN_BYTES < allocated:
        with mmap.mmap(descriptor, size) as pages:
            pages.madvise(mmap.MADV_REMOVE, used + _MARGIN_BYTES)
