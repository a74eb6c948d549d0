"""A supervised worker process on the clients' host."""

from __future__ import annotations

import asyncio
import signal
from typing import Final

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.base import Host, Process
from outlast._internal.lab.interfaces.supervisor import report_failure, watch_process
from outlast._internal.results.history.heartbeat import DUMP_SIGNAL

_STOPPED_STATUSES: Final = (0, -signal.SIGTERM, 128 + signal.SIGTERM)
_WAIT_S: Final = 3600.0
_DUMP_TIMEOUT_S: Final = 1.0
_KILL_TIMEOUT_S: Final = 10.0


class WorkerProcess:
    """A worker whose exit makes the run invalid, unless it was asked to stop.

    Args:
        name: What to call the worker in a report.
        log: The path of its log, relative to the host's directory.
        may_finish: Whether the worker may exit by itself with status 0.
    """

    def __init__(
        self, name: str, host: Host, process: Process, log: str, *, may_finish: bool = False
    ) -> None:
        self.pid = process.pid
        self._name = name
        self._host = host
        self._process = process
        self._exit_watch = watch_process(
            name, lambda: process.wait(_WAIT_S), host.folder / log, may_finish=may_finish
        )

    @property
    def has_ended_early(self) -> bool:
        """Whether the worker exited, or lost its host, before it was asked to stop."""
        return self._exit_watch.done() and not self._exit_watch.cancelled()

    async def ask_to_stop(self) -> None:
        """Send SIGTERM. A worker that has ended gets no signal, because another process may now have its pid."""
        self._exit_watch.cancel()
        await asyncio.wait([self._exit_watch])
        if not self.has_ended_early:
            await self._host.signal(signal.SIGCONT, pids=[self.pid])
            await self._host.signal(signal.SIGTERM, pids=[self.pid])

    async def wait_or_kill(self, timeout_s: float) -> None:
        """Wait for the exit after ``ask_to_stop``. At the timeout, have the worker log where it hangs, and kill it."""
        if self.has_ended_early:
            return
        try:
            status = await self._process.wait(timeout_s)
        except TimeoutError:
            await self._kill()
            return
        if status not in _STOPPED_STATUSES:
            report_failure(self._name, f"crashed as it was stopped, with exit status {status}")

    async def _kill(self) -> None:
        await self._host.signal(DUMP_SIGNAL, pids=[self.pid])
        try:
            await self._process.wait(_DUMP_TIMEOUT_S)
        except TimeoutError:
            await self._host.signal(signal.SIGKILL, pids=[self.pid])
            await self._process.wait(scaled(_KILL_TIMEOUT_S))
