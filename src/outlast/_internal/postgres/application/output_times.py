"""Notes when a program wrote its output, so that reports can merge it with the servers' logs.

The program writes straight to a file. A pipe would give exact times, but could make the program wait.
"""

from __future__ import annotations

import asyncio
import contextlib
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from outlast._internal.base.private_files import write_private
from outlast._internal.base.secrets import redacted_log
from outlast._internal.drill.run.node_logs import LOG_BYTES_MAX
from outlast._internal.lab.interfaces.supervisor import supervised_task
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.results.history.log_text import LOGS_FOLDER, PROGRAM_LOG

_INTERVAL_S: Final = 0.2


class OutputTimes:
    """Samples the size of a log and the time of its last write, between ``start`` and ``stop``."""

    def __init__(self, log: Path) -> None:
        self._log = log
        self._sizes: list[int] = []
        self._times_s: list[float] = []
        self._tasks: list[asyncio.Task[None]] = []

    def start(self) -> None:
        self._tasks = [supervised_task("clock of the program's output", self._follow())]

    async def stop(self) -> None:
        await stop_polling(*self._tasks)
        self._sample()

    async def _follow(self) -> None:
        while True:
            self._sample()
            await asyncio.sleep(_INTERVAL_S)

    def _sample(self) -> None:
        with contextlib.suppress(OSError):
            status = self._log.stat()
            if status.st_size > (self._sizes[-1] if self._sizes else 0):
                self._sizes.append(status.st_size)
                self._times_s.append(status.st_mtime)

    def store(self, folder: Path, secrets: Sequence[str]) -> None:
        """Add the end of the output to the logs in a run's directory, with a timestamp on each line."""
        if not self._sizes or not self._log.exists():
            return
        timed = list(self._read_end())
        # Redact the lines together, because a secret such as a private key can span several.
        texts = redacted_log("".join(line for _, line in timed), secrets).removesuffix("\n").split("\n")
        stamped = []
        for (at_s, _), text in zip(timed, texts, strict=False):
            stamped.append(f"{datetime.fromtimestamp(at_s, UTC):%Y-%m-%d %H:%M:%S.%f} {text}\n")
        (folder / LOGS_FOLDER).mkdir(exist_ok=True, mode=0o700)
        write_private(folder / LOGS_FOLDER / PROGRAM_LOG, "".join(stamped), append=True)

    def _read_end(self) -> Iterator[tuple[float, str]]:
        """Yield each line of the log's end, after the time of the first sample that included it."""
        with self._log.open("rb") as file:
            offset = file.seek(max(0, self._sizes[-1] - LOG_BYTES_MAX))
            if offset:
                offset += len(file.readline())
                yield self._time_at(offset), f"… the first {offset} bytes were omitted\n"
            for line in file:
                yield self._time_at(offset), line.decode(errors="replace")
                offset += len(line)

    def _time_at(self, offset: int) -> float:
        return self._times_s[min(bisect_right(self._sizes, offset), len(self._sizes) - 1)]
