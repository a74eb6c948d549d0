"""Reads numbers from a binary file, and reports errors with their byte offset."""

from __future__ import annotations

import struct
from typing import Any, BinaryIO

from outlast._internal.base.errors import HistoryError


class Bytes:
    """A sequential reader of a binary file. ``at`` is the number of bytes that have been read."""

    def __init__(self, stream: BinaryIO, file: str | None) -> None:
        self.stream, self.file, self.at = stream, file, 0

    def error(self, message: str) -> HistoryError:
        """Return an error that includes the current byte offset."""
        return HistoryError(f"{message}, at byte {self.at}", file=self.file)

    def take(self, size: int, what: str) -> bytes:
        """Read exactly ``size`` bytes. If the file ends first, raise HistoryError with ``what`` as the item's name."""
        taken = self.stream.read(size)
        if len(taken) < size:
            raise self.error(f"unexpected end of file in {what}")
        self.at += size
        return taken

    def numbers(self, layout: struct.Struct, what: str) -> tuple[Any, ...]:
        """Read and unpack the numbers of one ``layout``."""
        return layout.unpack(self.take(layout.size, what))

    def take_one(self) -> bytes:
        """Return the next byte, or b"" at the end."""
        taken = self.stream.read(1)
        self.at += len(taken)
        return taken
