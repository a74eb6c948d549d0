"""Reads what other processes append to their logs and sample files."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

_READ_BYTES: Final = 256 << 10
"""The most bytes that are read from a log at once.

Only the newest bytes are read, because a flood of errors is repetitive.
"""


class GrowingFiles:
    """Remembers how far each file has been read. A file that does not exist has nothing new."""

    def __init__(self) -> None:
        self._offsets: dict[Path, int] = {}

    def new_text(self, log: Path) -> str:
        """Return the end of what was appended since the previous call. The first call returns ""."""
        with contextlib.suppress(OSError), log.open("rb") as file:
            size = log.stat().st_size
            start = self._offsets.get(log, size)
            self._offsets[log] = size
            file.seek(max(start if start <= size else 0, size - _READ_BYTES))
            return file.read(size - file.tell()).decode(errors="replace")
        return ""

    def new_records(self, path: Path) -> Iterator[Any]:
        """Yield each complete line of JSON that has not been read yet."""
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            file.seek(self._offsets.setdefault(path, 0))
            for line in file:
                if line.endswith(b"\n"):
                    self._offsets[path] += len(line)
                    yield json.loads(line)
