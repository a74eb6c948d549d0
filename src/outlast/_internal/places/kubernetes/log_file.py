"""The local copy of one node's pod logs. Both its size and the rate of lines are limited."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.deployment.log_text import clean, message_of
from outlast._internal.drill.run.node_logs import end_of
from outlast._internal.places.kubernetes.events import time_ns

FILE_BYTES_MAX: Final = 8 << 20
"""The size limit of the file. When the file grows beyond it, only the end is kept."""
LINES_PER_S_MAX: Final = 100
"""The most lines kept per second, counted separately for ordinary and severe lines.

The rate is limited because logs are copied in the same process that forwards the clients' connections to the
pods. A flood of lines would delay those connections.
"""
REMEMBERED_MAX: Final = 2000

_SEVERE: Final = re.compile(rb'WARNING|FATAL|PANIC|CRITICAL|INFO: |"logger":"instance-manager"')
_READ_ONLY: Final = b" in a read-only transaction"


class PodLogFile:
    """Stores the output of ``kubectl logs --timestamps`` from successive pods that have the same name.

    Args:
        path: The file to write. Each line begins with its time, converted to this machine's clock.
        ahead_ns: How far the cluster's clock is ahead of this machine's.
        secrets: Strings to redact.
    """

    def __init__(self, path: Path, ahead_ns: int, secrets: Iterable[str]) -> None:
        self.path = path
        self.dropped = 0
        """The number of lines that exceeded the rate limit or could not be written."""
        self._ahead_ns, self._secrets = ahead_ns, tuple(secrets)
        self._seen: dict[int, None] = {}
        self._second, self._counts = b"", [0, 0]
        self._refusals, self._after_refusal = 0, False
        path.write_bytes(b"")

    def add(self, lines: Iterable[bytes]) -> None:
        """Append lines, skipping those that a resumed stream repeats."""
        kept = []
        for line in filter(self._is_wanted, lines):
            stamp, _, text = line.decode(errors="replace").partition(" ")
            with contextlib.suppress(ValueError):  # the kubelet's own messages have no timestamp
                at = datetime.fromtimestamp((time_ns(stamp) - self._ahead_ns) / NS_PER_S, UTC)
                if text := clean(message_of(text), self._secrets):
                    kept.append(f"{at:%Y-%m-%dT%H:%M:%S.%f}Z {text}\n")
        try:
            with self.path.open("ab") as file:
                file.write("".join(kept).encode(errors="replace"))
                is_full = file.tell() > FILE_BYTES_MAX
            if is_full:
                self.path.write_bytes(end_of(self.path))
        except OSError:
            self.dropped += len(kept)

    def _is_wanted(self, line: bytes) -> bool:
        if hash(line) in self._seen:
            return False
        self._seen[hash(line)] = None
        if len(self._seen) > REMEMBERED_MAX:
            del self._seen[next(iter(self._seen))]
        # A client that is pinned to a standby keeps trying to write. The standby logs an error for every such write,
        # so keep only the first of those errors.
        is_refusal = _READ_ONLY in line
        is_repeat = is_refusal or (self._after_refusal and b"STATEMENT:  " in line)
        self._refusals += is_refusal
        self._after_refusal = is_refusal
        if is_repeat and self._refusals > 1:
            return False
        if (second := line[: len("2000-01-01T00:00:00")]) != self._second:
            self._second, self._counts = second, [0, 0]
        kind = _SEVERE.search(line) is not None
        self._counts[kind] += 1
        self.dropped += self._counts[kind] > LINES_PER_S_MAX
        return self._counts[kind] <= LINES_PER_S_MAX
