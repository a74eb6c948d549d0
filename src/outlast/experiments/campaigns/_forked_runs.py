"""Runs commands as forks of one process that has imported Outlast already (``cli/_fork_server.py``)."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from outlast.clusters.removal import sweep
from outlast.errors import UnavailableError
from outlast.experiments.campaigns.executor import END_TIMEOUT_S, run_end
from outlast.experiments.campaigns.outcome import RunEnd
from outlast.hosts.agent.syscalls import die_with_parent
from outlast.timeout_scaling import scaled


class ForkServer:
    """A process that forks runs. It starts to preload the given systems at once. Call ``close`` after the last run."""

    def __init__(self, systems: Sequence[str]) -> None:
        self._requests, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", "outlast.cli._fork_server", *systems],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                start_new_session=True,  # Ctrl-C must reach only this process, which then stops the runs
                preexec_fn=partial(die_with_parent, signal.SIGKILL),
            )

    def close(self) -> None:
        self._requests.close()
        self._process.kill()
        self._process.wait()

    async def run(self, words: Sequence[str], folder: Path) -> RunEnd:
        """Run a command as ``Executor.run`` does. Raises UnavailableError if the server has died.

        Args:
            folder: The directory in which the run is stored.
        """
        ours, theirs = socket.socketpair()
        with ours, theirs, tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as errors:
            status, writer = await asyncio.open_unix_connection(sock=ours)
            with contextlib.closing(writer):
                request = json.dumps([words, str(folder)]).encode()
                with theirs, contextlib.suppress(ConnectionError):  # reported below as a missing status
                    socket.send_fds(
                        self._requests, [request], [one.fileno() for one in (out, errors, theirs)]
                    )
                code = await _exit_status(status)
            if code is None:
                raise UnavailableError("the process that starts Outlast's runs has exited")
            if code < 0:
                await sweep()  # a killed run cannot remove its lab's directory
            out.seek(0)
            errors.seek(0)
            return run_end(code, out.read(), errors.read(), folder)


async def _exit_status(status: asyncio.StreamReader) -> int | None:
    """Return a run's exit status, or None if the server has died. If this is cancelled, it stops the run first."""
    started = asyncio.ensure_future(status.readline())

    async def exited() -> bytes:
        await started
        return await status.readline()

    ended = asyncio.ensure_future(exited())
    try:
        return int(line) if (line := await asyncio.shield(ended)) else None
    except asyncio.CancelledError:
        await asyncio.wait([started], timeout=scaled(END_TIMEOUT_S))
        for number in (signal.SIGTERM, signal.SIGKILL):
            if started.done() and started.result() and not ended.done():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(started.result()), number)
                await asyncio.wait([ended], timeout=scaled(END_TIMEOUT_S))
        raise
