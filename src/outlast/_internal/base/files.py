"""File helpers: atomic writes, locks between processes, and the tail of a log."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns

_POLL_S: Final = 0.02


@contextlib.contextmanager
def atomic_path(path: Path) -> Iterator[Path]:
    """Yield a temporary path to write to, and rename it to ``path`` when the block ends.

    A reader sees either the old file or the complete new one. If the block raises an exception, the old file
    is kept. Raises OSError.
    """
    new = path.with_name(f"{path.name}.new")
    try:
        yield new
        new.replace(path)
    except BaseException:
        with contextlib.suppress(OSError):
            new.unlink(missing_ok=True)
        raise


def write_atomic(path: Path, text: str, *, synced: bool = False) -> None:
    """Replace a file's contents atomically. Raises OSError.

    Args:
        synced: Whether to fsync the new file before it replaces the old one.
    """
    with atomic_path(path) as new, new.open("w", encoding="utf-8") as file:
        file.write(text)
        if synced:
            file.flush()
            os.fsync(file.fileno())


@contextlib.asynccontextmanager
async def exclusive_lock(path: Path, timeout_s: float, taken: str) -> AsyncIterator[None]:
    """Hold an exclusive lock on the file at ``path`` for the duration of a ``with`` block.

    Args:
        timeout_s: How long to wait for the lock. The timeout is extended on a slow machine.
        taken: The message of the ClusterError that is raised if the lock is still held at the timeout.
    """
    deadline = scaled_deadline_ns(timeout_s)
    with path.open("w") as file:
        while True:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError:
                if now_ns() > deadline:
                    raise ClusterError(taken) from None
            await asyncio.sleep(_POLL_S)
        yield


def last_lines(path: Path, lines: int = 8, bytes_max: int = 16384) -> str:
    """Return the last lines of a log for an error message, or "" if the log cannot be read."""
    try:
        with path.open("rb") as file:
            file.seek(0, 2)
            file.seek(max(0, file.tell() - bytes_max))
            text = file.read().decode(errors="replace")
    except OSError:
        return ""
    return "\n".join(text.splitlines()[-lines:])
