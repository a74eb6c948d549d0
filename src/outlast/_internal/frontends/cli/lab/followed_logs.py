"""Follows the logs of nodes line by line, even when a server switches to a new log file."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from outlast._internal.frontends.cli.output import say
from outlast._internal.lab.clusters.service_registry import log_files
from outlast._internal.lab.interfaces.base import Cluster

LOOK_S: Final = 0.2
READ_BYTES_MAX: Final = 1 << 20
"""The maximum number of bytes read from one log per poll. A log that grows faster is read over several polls."""


@dataclass
class FollowedFile:
    """A file that is being followed. ``at`` is the byte offset from which to read next."""

    path: Path
    at: int
    _rest: bytes = field(default=b"", init=False)

    def new_lines(self) -> list[str]:
        """Return the next complete lines. A file that has shrunk is read from its start."""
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
        """Skip the current content of the logs."""
        for node in self.nodes:
            for log, path in log_files(self.cluster, node).items():
                size = path.stat().st_size if path.exists() else 0
                self._files[node, log] = FollowedFile(path, size)

    def new_lines(self) -> list[tuple[str, str, str]]:
        """Return each new line as (node, log name, line)."""
        lines = []
        for node in self.nodes:
            for log, path in log_files(self.cluster, node).items():
                known = self._files.get((node, log))
                if known is None or known.path != path:
                    known = self._files[node, log] = FollowedFile(path, 0)
                lines += [(node, log, line) for line in known.new_lines()]
        return lines


async def follow_logs(logs: FollowedLogs, write: Callable[[str], None] = say) -> None:
    """Write new lines until cancelled, each prefixed with its node and its log's name."""
    while True:
        for node, log, line in logs.new_lines():
            write(f"{node} {log} | {line}")
        await asyncio.sleep(LOOK_S)
