"""Opens the user's files. A read is limited in size, never blocks, and follows no link out of a directory."""

# Paths are strings here, because pathlib is several times slower on a large repository.
# ruff: noqa: PTH114, PTH116, PTH123
from __future__ import annotations

import os
import stat
from collections.abc import Callable
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ConfigError

HEAD_BYTES: Final = 4096
OUTSIDE: Final = "this link points out of the directory"
LINKED_DIRECTORY: Final = "this link points to a directory"


def unreadable_reason(path: str | Path, root: str | Path = "") -> str:
    """Return why ``path`` must not be opened, or "" if it is a regular file, and is inside any given ``root``.

    Special files are refused because a FIFO would block, and a device may never end.
    """
    try:
        if root and not Path(os.path.realpath(path)).is_relative_to(os.path.realpath(root)):
            return OUTSIDE
        mode = os.stat(path).st_mode
    except FileNotFoundError:
        return "this link points to nothing" if os.path.islink(path) else "no such file or directory"
    except OSError as error:
        return str(error.strerror).lower()
    except ValueError:
        return "the path has a character that this system does not allow"
    if stat.S_ISDIR(mode):
        return LINKED_DIRECTORY if os.path.islink(path) else "this directory cannot be listed"
    return "" if stat.S_ISREG(mode) else "this is not a regular file"


def read_bounded(
    path: str | Path, limit: int, root: str | Path = "", is_wanted: Callable[[bytes], bool] = bool
) -> bytes:
    """Return at most ``limit`` + 1 bytes of a file, so that the caller can detect a larger one. Raises ConfigError.

    Args:
        root: The directory that links must stay in, or "".
        is_wanted: Decides from the first ``HEAD_BYTES`` whether to read the rest.
    """
    if reason := unreadable_reason(path, root):
        raise ConfigError(reason, file=str(path))
    try:
        with open(path, "rb") as opened:
            head = opened.read(min(HEAD_BYTES, limit + 1))
            has_more = len(head) == HEAD_BYTES and is_wanted(head)
            return head + opened.read(limit + 1 - len(head)) if has_more else head
    except OSError as error:
        raise ConfigError(str(error.strerror).lower(), file=str(path)) from None
