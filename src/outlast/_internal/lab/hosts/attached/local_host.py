"""Runs the clients of an attached cluster directly on the machine that runs Outlast."""

from __future__ import annotations

import asyncio
import os
import signal as signals
import subprocess
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.hosts.agent.host import AgentHost
from outlast._internal.lab.hosts.agent.programs import HostProcess
from outlast._internal.lab.hosts.base import Program

POLL_S: Final = 0.01


class LocalProcess(HostProcess):
    """A child process of Outlast."""

    def __init__(self, child: subprocess.Popen[bytes]) -> None:
        self.pid = child.pid
        self._child = child

    async def wait(self, timeout_s: float | None) -> int:
        """Wait for the process and return its exit status. Raises TimeoutError."""
        async with asyncio.timeout(timeout_s):
            while (code := self._child.poll()) is None:  # noqa: ASYNC110 - a Popen has no event to wait for
                await asyncio.sleep(POLL_S)
        return code

    def forget(self) -> None:
        """Kill the process if it is still running."""
        self._child.kill()
        self._child.wait()


class LocalHost(AgentHost):
    """Runs programs in the user's environment, so that libpq finds the user's passwords.

    The programs receive SIGTERM when Outlast exits.
    """

    def __init__(self, lab_folder: Path, name: str) -> None:
        super().__init__(lab_folder, name, "")
        (self.folder / "log").mkdir(parents=True, exist_ok=True, mode=0o700)
        self._children: dict[int, subprocess.Popen[bytes]] = {}

    async def signal(
        self,
        number: signals.Signals,
        *,
        name: str | None = None,
        pids: Sequence[int] = (),
        tree: bool = False,
    ) -> list[int]:
        """Signal each process in ``pids`` that this host spawned and that is still running.

        Return the signalled pids.
        """
        running = [child for pid, child in self._children.items() if pid in pids and child.poll() is None]
        for child in running:
            child.send_signal(number)
        return [child.pid for child in running]

    async def _start(self, program: Program, fds: Sequence[int], *, keep: bool) -> HostProcess:
        try:
            child = subprocess.Popen(  # noqa: ASYNC220 - returns as soon as the program is executed
                program.argv,
                stdin=fds[0],
                stdout=fds[1],
                stderr=fds[2],
                env={**os.environ, **(program.env or {})},
                start_new_session=True,  # Ctrl-C must reach only Outlast, which stops its clients cleanly
                preexec_fn=partial(syscalls.die_with_parent, signals.SIGTERM),
            )
        except OSError as error:
            raise HostError(f"{program.name} did not start: {error}") from error
        if keep:
            self._children[child.pid] = child
        return LocalProcess(child)
