"""Gives back the memory of the zeros in a host's WAL files, which are a fifth of a lab. No file's content changes."""

from __future__ import annotations

import contextlib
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
    for _path, _directories, names, directory in os.fwalk(f"{root}/"):
        for name in filter(_SEGMENT.fullmatch, names):
            with contextlib.suppress(OSError):  # the file has just been removed
                descriptor = os.open(name, os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=directory)
                with os.fdopen(descriptor, "rb"):
                    _release_end(descriptor)


def _release_end(descriptor: int) -> None:
    size, blank = os.fstat(descriptor).st_size, bytes(_CHUNK_BYTES)
    if size % _CHUNK_BYTES:
        return
    used = size
    while used and os.pread(descriptor, _CHUNK_BYTES, used - _CHUNK_BYTES) == blank:
        used -= _CHUNK_BYTES
    if used + _MARGIN_BYTES < size:
        with mmap.mmap(descriptor, size) as pages:
            pages.madvise(mmap.MADV_REMOVE, used + _MARGIN_BYTES)
