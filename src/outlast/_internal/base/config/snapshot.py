"""An in-memory cache of configuration files, so that a modified copy can be read in place of the user's file."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Final


@dataclass(slots=True)
class FileSnapshot:
    """An in-memory copy of the files that ``read_text`` has read.

    Attributes:
        contents: The content of each file, by its real path.
        names: The path by which each file was first requested, by its real path.
    """

    contents: dict[str, bytes] = field(default_factory=dict)
    names: dict[str, str] = field(default_factory=dict)

    @contextlib.contextmanager
    def active(self) -> Iterator[None]:
        """Make ``read_text`` serve known files from this snapshot, and add new ones to it, within a with block."""
        token = ACTIVE_SNAPSHOT.set(self)
        try:
            yield
        finally:
            ACTIVE_SNAPSHOT.reset(token)

    def add(self, file: str, content: bytes) -> None:
        real = os.path.realpath(file)
        self.names[real], self.contents[real] = file, content

    def content(self, file: str) -> bytes | None:
        """Return a file's content, or None if it was not read."""
        return self.contents.get(os.path.realpath(file))

    def replaced(self, contents: Mapping[str, bytes]) -> FileSnapshot:
        """Return a copy of the snapshot in which the given files have the given contents."""
        changed = {os.path.realpath(file): content for file, content in contents.items()}
        return FileSnapshot(self.contents | changed, dict(self.names))


ACTIVE_SNAPSHOT: Final[ContextVar[FileSnapshot | None]] = ContextVar("snapshot", default=None)
