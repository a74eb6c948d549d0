"""Open files of partitions: only so many at a time, however many there are.

When descriptors run out, a node cannot apply the entry that needs one, and neither can any other that is set up alike:
the cluster would be gone for good. So the file that was used longest ago is closed for the next one.
"""

from __future__ import annotations

import errno
import os
import resource
from collections import OrderedDict
from pathlib import Path
from typing import Final

RESERVED: Final = 100
"""Descriptors for the log, peers, snapshots and the interpreter."""
_LEAST: Final = 32


def file_budget(connections: int) -> int:
    """Let this process open as many files as it may; return how many are for partitions beside those for clients.

    The number is 32 at least, though fewer may be left: clients that are connected then make do with less.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != hard:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    most = 1 << 20 if hard == resource.RLIM_INFINITY else hard
    return max(_LEAST, min(most - connections - RESERVED, most // 2))


class OpenFiles:
    """Descriptors by path, most_open at a time. For one thread; another one opens what it needs for itself."""

    def __init__(self, most_open: int = 256) -> None:
        self.most_open = most_open
        self._descriptors: OrderedDict[Path, int] = OrderedDict()

    def descriptor(self, path: Path, *, create: bool = False) -> int:
        """Return a descriptor to read and write a file; good until the next call. Raises OSError."""
        known = self._descriptors.get(path)
        if known is not None:
            self._descriptors.move_to_end(path)
            return known
        self.close_down_to(self.most_open - 1)
        flags = os.O_RDWR | os.O_CLOEXEC | (os.O_CREAT if create else 0)
        while True:
            try:
                opened = os.open(path, flags, 0o640)
            except OSError as error:
                if error.errno not in (errno.EMFILE, errno.ENFILE) or not self._descriptors:
                    raise
                # Others in this process have taken more than their share, and may need some more.
                self.most_open = len(self._descriptors) // 2 + 1
                self.close_down_to(self.most_open - 1)
            else:
                self._descriptors[path] = opened
                return opened

    def close_down_to(self, count: int) -> None:
        """Close the files that were used longest ago, until so many are open."""
        while len(self._descriptors) > count:
            os.close(self._descriptors.popitem(last=False)[1])

    def close(self, path: Path) -> None:
        """Close a file, if it is open."""
        opened = self._descriptors.pop(path, None)
        if opened is not None:
            os.close(opened)

    def __len__(self) -> int:
        return len(self._descriptors)
