"""Writes the files that hold secrets."""

from __future__ import annotations

import os
import stat
from pathlib import Path


def write_private(path: Path, content: str | bytes, *, mode: int = 0o600, append: bool = False) -> None:
    """Write a file that only its owner can read. Raises OSError.

    The file gets its mode before any content, even if it exists. If the mode cannot be set, the file is unchanged.

    Args:
        mode: Another mode, such as 0o700 for a script.
    """
    data = content.encode() if isinstance(content, str) else content
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | (os.O_APPEND if append else 0), mode)
    with os.fdopen(descriptor, "wb") as file:
        if stat.S_ISREG(os.fstat(descriptor).st_mode):  # a terminal, a pipe and /dev/null keep their modes
            os.fchmod(descriptor, mode)
            if not append:
                file.truncate(0)
        file.write(data)
