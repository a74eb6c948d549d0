"""Limits on reading a history: its uncompressed size, and the time that reading takes.

The limits apply to every reader that runs inside ``limited``, so readers do not have to pass them around.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HistoryError

DEFAULT_MAX_BYTES: Final = 1 << 30
"""The default limit on a history's uncompressed size: enough for about six million Jepsen register operations."""


class ReadingTimeoutError(HistoryError):
    """Raised if the deadline passes before a history has been read completely."""

    exit_code = 2


@dataclass(slots=True)
class ReadLimits:
    """The limits on one read of a history, and the sizes that have been counted against them.

    Attributes:
        deadline: A monotonic time in ns.
        max_bytes: The limit on the total size of all files.
        sizes: The number of bytes seen so far in each file.
    """

    deadline: int | None = None
    max_bytes: int | None = None
    sizes: dict[str, int] = field(default_factory=dict)

    def count(self, file: str, size: int) -> None:
        """Record that a file has at least ``size`` bytes. Raises HistoryError if the total exceeds ``max_bytes``."""
        if self.max_bytes is None or size <= self.sizes.get(file, 0):
            return
        self.sizes[file] = size
        if sum(self.sizes.values()) > self.max_bytes:
            raise HistoryError(
                f"the history is larger than the limit of {self.max_bytes:,} bytes, uncompressed",
                file=file,
                hint="raise the limit with --max-size, such as --max-size 4GiB (max_bytes in Python); "
                "checking takes about three times the history's size in memory",
            )


_LIMITS: Final[ContextVar[ReadLimits | None]] = ContextVar("read_limits", default=None)


@contextmanager
def limited(deadline: int | None, max_bytes: int | None) -> Iterator[None]:
    """Apply these limits to all reading within the block."""
    token = _LIMITS.set(ReadLimits(deadline, max_bytes))
    try:
        yield
    finally:
        _LIMITS.reset(token)


def current_limits() -> ReadLimits:
    """Return the active limits. Outside ``limited``, nothing is limited."""
    return _LIMITS.get() or ReadLimits()


def check_deadline() -> None:
    """Raise ReadingTimeoutError if the deadline has passed."""
    limits = _LIMITS.get()
    if limits is not None and limits.deadline is not None and now_ns() > limits.deadline:
        raise ReadingTimeoutError("timed out while reading the history")
