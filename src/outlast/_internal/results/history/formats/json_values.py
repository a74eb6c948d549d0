"""A streaming reader for a JSON file of any length, which holds either one array or a sequence of values."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any, Final, TextIO

from outlast._internal.base.errors import HistoryError

_CHUNK: Final = 1 << 20
_NEAR: Final = 16
"""If a parse error is within this many characters of the buffer's end, parsing is retried with more text.

Such an error may only mean that a literal, a number or an escape is cut off.
"""


def json_values(stream: TextIO, file: str | None, line: int = 1) -> Iterator[tuple[Any, int]]:
    """Yield each value with the line on which it begins. O(length).

    Only one chunk and one value are in memory at a time.

    Args:
        line: The number of the stream's first line.

    Raises:
        HistoryError: The text is not valid JSON. The error names the line.
    """
    text = _Text(stream, file, line)
    if text.skip("") == "[":
        text.advance(1)
        while (following := text.skip(",")) != "]":
            if not following:
                raise text.error("unexpected end of file: the array is never closed")
            yield text.value()
        text.advance(1)
        if text.skip(""):
            raise text.error("unexpected text after the end of the array")
        return
    while text.skip(","):
        yield text.value()


class _Text:
    """A buffer of text from the stream. ``at`` indexes the next unread character, and ``line`` is its line number."""

    def __init__(self, stream: TextIO, file: str | None, line: int) -> None:
        self.stream, self.file = stream, file
        self.buffer, self.at, self.line = "", 0, line
        self.size = _CHUNK
        self.decode = json.JSONDecoder().raw_decode

    def error(self, message: str, offset: int | None = None) -> HistoryError:
        """Return an error for the line at a buffer offset. The default is the current position."""
        line = self.line if offset is None else self.line + self.buffer.count("\n", self.at, offset)
        return HistoryError(message, file=self.file, line=line)

    def more(self) -> bool:
        """Read more text into the buffer. Return False at the end of the stream."""
        read = self.stream.read(self.size)
        self.buffer, self.at = self.buffer[self.at :] + read, 0
        return bool(read)

    def advance(self, count: int) -> None:
        """Consume ``count`` characters."""
        self.line += self.buffer.count("\n", self.at, self.at + count)
        self.at += count

    def skip(self, besides: str) -> str:
        """Skip white space and the characters in ``besides``. Return the next character, or "" at the end."""
        passed = " \t\r\n" + besides
        while True:
            at = self.at
            while at < len(self.buffer) and self.buffer[at] in passed:
                at += 1
            self.advance(at - self.at)
            if at < len(self.buffer):
                return self.buffer[at]
            if not self.more():
                return ""

    def value(self) -> tuple[Any, int]:
        """Consume one value, and return it with its line."""
        self.size = _CHUNK
        while True:
            try:
                value, end = self.decode(self.buffer, self.at)
            except json.JSONDecodeError as error:
                cut = error.msg.startswith("Unterminated") or len(self.buffer) - error.pos < _NEAR
                self.size *= 2  # doubling keeps the total cost of re-parsing a long value linear
                # Build the error first, because more() moves the buffer and invalidates the position.
                problem = self.error(f"invalid JSON: {error.msg}", error.pos)
                if cut and self.more():
                    continue
                raise problem from None
            except ValueError:  # an integer has more digits than Python accepts
                raise self.error("a number has more than 4,300 digits") from None
            line = self.line
            self.advance(end - self.at)
            return value, line
