"""Removes a remote run's labs and files, which hold passwords, even if the run and its worker are both killed.

The cleaner is a process outside the worker's session and process tree. It reads the names of the run's labs from a
pipe. The worker and the run hold the other end, so the input ends only when neither needs the files any longer.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import signal
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import IO, Final

from outlast._internal.base.errors import HarnessError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.clusters.lookup import lab_folder
from outlast._internal.lab.clusters.removal import take_down

_START_TIMEOUT_S: Final = 60.0


@contextlib.asynccontextmanager
async def start_cleaner(scratch: Path) -> AsyncIterator[IO[bytes]]:
    """Start the cleaner of a run's directory, and yield the pipe for the names of labs. Raises HarnessError."""
    reader, writer = os.pipe()
    with os.fdopen(writer, "wb") as pipe:
        command = [sys.executable, "-P", "-m", __name__, str(scratch)]
        try:
            process = await asyncio.create_subprocess_exec(*command, stdin=reader, start_new_session=True)
        finally:
            os.close(reader)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(process.wait(), scaled(_START_TIMEOUT_S))
        if process.returncode != 0:
            raise HarnessError("the process that cleans up after a run did not start; see the worker's log")
        yield pipe


def _clean_after_run(scratch: Path) -> None:
    names = sys.stdin.read().split()
    try:
        for name in names:
            if lab_folder(name).exists():
                asyncio.run(take_down(name))
    finally:
        shutil.rmtree(scratch, ignore_errors=True)


if __name__ == "__main__":
    # A service manager that stops the worker sends SIGTERM to this process too.
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    if os.fork() == 0:
        _clean_after_run(Path(sys.argv[1]))
