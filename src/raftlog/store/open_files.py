"""An LRU cache of file descriptors, which limits how many partition files are open at a time.

A node that runs out of descriptors cannot apply a log entry that needs to open a file. Every other node with the
same limits would fail on the same entry, so the cluster would be down permanently. To prevent that, the least
recently used file is closed to make room.
"""

from __future__ import annotations

import errno
import os
import resource
from collections import OrderedDict
from pathlib import Path
from typing import Final

RESERVED: Final = 100
"""The number of descriptors reserved for the WAL, peers, snapshots and the interpreter."""
_LEAST: Final = 32


def file_budget(connections: int) -> int:
    """Raise the process's open-file limit to its hard limit, and return the number of descriptors for partitions.

    The budget leaves room for ``connections`` clients. It is always at least 32, even if that leaves fewer
    descriptors for clients.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != hard:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    most = 1 << 20 if hard == resource.RLIM_INFINITY else hard
    return max(_LEAST, min(most - connections - RESERVED, most // 2))


class OpenFiles:
    """A cache of at most ``most_open`` open file descriptors, by path.

    It is not thread-safe, so other threads open the files directly.
    """

    def __init__(self, most_open: int = 256) -> None:
        self.most_open = most_open
        self._descriptors: OrderedDict[Path, int] = OrderedDict()

    def descriptor(self, path: Path, *, create: bool = False) -> int:
        """Return a read-write descriptor for a file, which is valid until the next call. Raises OSError."""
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
                # Halve the cache, because other parts of the process have used more descriptors than planned
                # and may need still more.
                self.most_open = len(self._descriptors) // 2 + 1
                self.close_down_to(self.most_open - 1)
            else:
                self._descriptors[path] = opened
                return opened

    def close_down_to(self, count: int) -> None:
        """Close the least recently used files until at most ``count`` are open."""
        while len(self._descriptors) > count:
            os.close(self._descriptors.popitem(last=False)[1])

    def close(self, path: Path) -> None:
        """Close a file, if it is open."""
        opened = self._descriptors.pop(path, None)
        if opened is not None:
            os.close(opened)

    def __len__(self) -> int:
        return len(self._descriptors)
