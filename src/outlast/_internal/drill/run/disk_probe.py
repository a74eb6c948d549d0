"""Measures the stalls of the disk that a lab's hosts share, so that they are not blamed on the database.

The kernel's I/O pressure cannot serve, because it includes the servers' ordinary waits and the effects of disk faults.
"""

from __future__ import annotations

import contextlib
import os
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between

INTERVAL_S: Final = 0.1
STALL_S_MIN: Final = 0.1
STALLS_MAX: Final = 100_000
_BLOCK: Final = bytes(4096)


class DiskProbe:
    """Overwrites and syncs one block at intervals, as a commit does.

    Attributes:
        stalls: The slow syncs so far, in the form of ``Lateness.disk_stalls``.
    """

    def __init__(self) -> None:
        self.stalls: list[tuple[int, float]] = []

    @contextlib.contextmanager
    def running(self, directory: Path) -> Iterator[None]:
        """Probe the disk of a directory until the block ends. The end does not wait for a stalled disk."""
        stop = threading.Event()
        threading.Thread(target=self._probe, args=(directory, stop), name="disk probe", daemon=True).start()
        try:
            yield
        finally:
            stop.set()

    def _probe(self, directory: Path, stop: threading.Event) -> None:
        # A probe that cannot write records no stall, and so excuses no failure.
        with contextlib.suppress(OSError), tempfile.TemporaryFile(dir=directory) as file:
            while not stop.wait(INTERVAL_S) and len(self.stalls) < STALLS_MAX:
                began_ns = now_ns()
                os.pwrite(file.fileno(), _BLOCK, 0)
                os.fdatasync(file.fileno())
                ended_ns = now_ns()
                took_s = seconds_between(began_ns, ended_ns)
                if took_s >= STALL_S_MIN:
                    # The stall may have begun at any time since the previous sync.
                    self.stalls.append((ended_ns, round(took_s + INTERVAL_S, 6)))
