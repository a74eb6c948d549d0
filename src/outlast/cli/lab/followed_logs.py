"""What logs say from now on, line by line, whichever file a server turns to."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from outlast.cli.output import say
from outlast.clusters.service_registry import log_files
from outlast.systems.base import Cluster

LOOK_S: Final = 0.2
READ_BYTES_MAX: Final = 1 << 20
"""Of one log in one look: a log that grows faster is read over several."""


@dataclass
class FollowedFile:
    """A file of which only what comes is wanted. at: the byte from where."""

    path: Path
    at: int
    _rest: bytes = field(default=b"", init=False)

    def new_lines(self) -> list[str]:
        """Return the lines that were ended since the last look; from its start when it was made anew."""
        try:
            with self.path.open("rb") as log:
                if log.seek(0, 2) < self.at:
                    self.at, self._rest = 0, b""
                log.seek(self.at)
                read = log.read(READ_BYTES_MAX)
        except FileNotFoundError:
            return []
        self.at += len(read)
        *lines, self._rest = (self._rest + read).split(b"\n")
        return [line.decode(errors="replace") for line in lines]


@dataclass
class FollowedLogs:
    """The logs of several nodes. A file that appears later is read from its start."""

    cluster: Cluster
    nodes: Sequence[str]
    _files: dict[tuple[str, str], FollowedFile] = field(default_factory=dict, init=False)

    def begin(self) -> None:
        """Leave out all that the logs say so far."""
        for node in self.nodes:
            for log, path in log_files(self.cluster, node).items():
                size = path.stat().st_size if path.exists() else 0
                self._files[node, log] = FollowedFile(path, size)

    def new_lines(self) -> list[tuple[str, str, str]]:
        """Return node, log and line of all that is new."""
        lines = []
        for node in self.nodes:
            for log, path in log_files(self.cluster, node).items():
                known = self._files.get((node, log))
                if known is None or known.path != path:
                    known = self._files[node, log] = FollowedFile(path, 0)
                lines += [(node, log, line) for line in known.new_lines()]
        return lines


async def follow_logs(logs: FollowedLogs, write: Callable[[str], None] = say) -> None:
    """Write new lines until cancelled, each behind its node and log, and flush them at once."""
    while True:
        for node, log, line in logs.new_lines():
            write(f"{node} {log} | {line}")
        await asyncio.sleep(LOOK_S)
