"""Caches the result of a slow startup step, such as initdb, for all the labs of one assessment.

The cache is an anonymous file that the assessment holds open. The content may include passwords, and an anonymous
file cannot be left behind, even after SIGKILL.
"""

from __future__ import annotations

import contextlib
import fcntl
import shutil
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Final

_NAME_BYTES: Final = 256
"""The size of the header at the start of the file, which holds the name of the cached entry.

The header is written last, so an empty name means that the entry is incomplete.
"""


@dataclass(frozen=True, slots=True)
class StartCopy:
    """A file that caches the result of a slow startup step, such as initdb, so that later labs can skip the step.

    It holds at most one named entry, and is empty until the first lab saves its result.
    """

    path: Path

    def load(self, directory: Path) -> bool:
        """Copy the cached file into a directory. Return False if the cache is empty, locked or unreadable."""
        with contextlib.ExitStack() as opened:
            try:
                file = opened.enter_context(self.path.open("rb"))
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
                name = file.read(_NAME_BYTES).rstrip(b"\0").decode()
            except OSError:
                return False
            if name:
                with (directory / name).open("wb") as copy:
                    shutil.copyfileobj(file, copy)
            return bool(name)

    def save(self, source: Path) -> None:
        """Store a file. Do nothing if another lab has stored or is storing one, or if the write fails."""
        with contextlib.suppress(OSError), self.path.open("r+b") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if file.read(_NAME_BYTES).rstrip(b"\0"):
                return
            file.seek(_NAME_BYTES)
            with source.open("rb") as content:
                shutil.copyfileobj(content, file)
            file.truncate()
            file.seek(0)
            file.write(source.name.encode())


START_COPY: Final[ContextVar[StartCopy | None]] = ContextVar("start_copy", default=None)
"""The cache of a slow startup step, such as initdb, that the current drill's lab may use, or None.

It is set only for drills that are part of an assessment.
"""
