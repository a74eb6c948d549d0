"""Supervises Outlast's own parts during a run, so that their failure is never blamed on the database.

A run has three kinds of part:

- A task in this process, such as an observer, is started with ``supervised_task``. One that may have started
  before the run, such as the simulated operator, is started with ``lab_task``.
- A worker process is watched with ``watch_process``.
- A loop inside a worker process, such as the connection probe, has a heartbeat (``results/history/heartbeat.py``).

Stalls are counted in the supervisor's own ticks. A pause of the entire machine is therefore left to the overload
monitor, and does not end the run.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import signal
import traceback
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextvars import ContextVar, copy_context
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import AbortedError, HostError, OutlastError
from outlast._internal.base.files import last_lines
from outlast._internal.base.secrets import hide
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.results.history.heartbeat import CRASHED, FINISHED, read_heartbeats, stopping_workers

TICK_S: Final = 0.25
"""How often the parts are checked. A loop has stalled if the same heartbeat is overdue at two ticks."""
HEARTBEAT_TIMEOUT_S: Final = 5.0
"""The length of a stall at which a worker's loop has failed."""
PROGRESS_TIMEOUT_S: Final = 30.0
"""How long an observer may take for one probe. A probe's own timeouts are much shorter."""

_log: Final = logging.getLogger("outlast.run")


class OwnFailureError(AbortedError):
    """One of Outlast's own workers, probes or observers ended or stalled during a run."""


@dataclass(slots=True)
class Stall:
    """A period in which a worker's loop did not run. ``length_s`` omits any time in which Outlast did not either."""

    name: str
    start_ns: int
    end_ns: int = 0
    length_s: float = 0.0


@dataclass(slots=True)
class _TaskProgress:
    idle_s: float = 0.0


_SUPERVISOR: Final[ContextVar[RunSupervisor | None]] = ContextVar("supervisor", default=None)
_PROGRESS: Final[ContextVar[_TaskProgress | None]] = ContextVar("progress", default=None)
_LAB_TASKS: Final[dict[asyncio.Task[None], Path]] = {}


class RunSupervisor:
    """Supervises the parts that are started inside its ``running`` block.

    Attributes:
        failure: What happened to the first part that failed, or "".
        is_lab_lost: Whether a worker's host has disappeared, as it does when the lab is removed.
        tracebacks: The tracebacks of the tasks that failed.
        logs: The log of each worker process.
        stalls: The stalls of the workers' loops. Stalls that overlap are merged into one.
    """

    def __init__(self, ops_folder: Path) -> None:
        self.failure = ""
        self.is_lab_lost = False
        self.tracebacks: list[str] = []
        self.logs: list[Path] = []
        self.stalls: list[Stall] = []
        self._ops_folder = ops_folder
        self._failed = asyncio.Event()
        self._progress: dict[asyncio.Task[None], _TaskProgress] = {}
        self._delays: dict[str, Stall] = {}

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Supervise until the block ends."""
        token = _SUPERVISOR.set(self)
        ticking = supervised_task("supervisor", _every_tick(self._check_observers))
        try:
            yield
        finally:
            _SUPERVISOR.reset(token)
            ticking.cancel()

    async def guard(self, work: Coroutine[Any, Any, None]) -> None:
        """Await ``work``. If a part fails first, cancel the work, wait for its cleanup, and raise OwnFailureError.

        Heartbeats are checked only here, because the workers are stopped afterwards.
        """
        try:
            async with asyncio.timeout(None) as deadline:
                alarm = asyncio.create_task(self._expire_on_failure(deadline))
                ticking = supervised_task("supervisor", _every_tick(self.check_heartbeats))
                try:
                    await work
                finally:
                    alarm.cancel()
                    ticking.cancel()
        except TimeoutError:
            if not deadline.expired():
                raise
            raise OwnFailureError(self.failure) from None
        for name in self.stopping_workers():
            self.fail(name, "was stopped by a signal from outside the run")

    def stopping_workers(self) -> list[str]:
        """Return the names of the workers that have received a signal to stop."""
        return stopping_workers(self._ops_folder)

    def fail(self, name: str, event: str) -> None:
        """Record that a part has failed. ``event`` completes a sentence about it, such as "crashed"."""
        self.failure = self.failure or f"Outlast's {name} {event}"
        self._failed.set()

    def add_task(self, task: asyncio.Task[None], progress: _TaskProgress | None) -> None:
        """Supervise a task. Use ``supervised_task`` to create one."""
        if progress is not None:
            self._progress[task] = progress
        task.add_done_callback(self._on_task_done)

    def check_heartbeats(self) -> None:
        """Check the workers' loops once. The caller waits ``TICK_S`` between calls."""
        tick_ns = now_ns()
        for name, due_ns in read_heartbeats(self._ops_folder).items():
            self._check_heartbeat(name, due_ns, tick_ns)

    def _check_observers(self) -> None:
        for task, progress in self._progress.items():
            progress.idle_s += TICK_S
            if progress.idle_s >= scaled(PROGRESS_TIMEOUT_S):
                self.fail(task.get_name(), f"stalled for {progress.idle_s:.0f} s")

    def _check_heartbeat(self, name: str, due_ns: int, tick_ns: int) -> None:
        if due_ns == CRASHED:
            self.fail(name, "crashed")
        if due_ns in (CRASHED, FINISHED) or tick_ns < due_ns:
            return
        delay = self._delays.get(name)
        if delay is None or delay.start_ns != due_ns:
            self._delays[name] = Stall(name, due_ns)
            return
        delay.end_ns = tick_ns
        delay.length_s += TICK_S
        self._record_stall(delay)
        if delay.length_s >= HEARTBEAT_TIMEOUT_S:
            self.fail(name, f"stalled for {delay.length_s:.0f} s")

    def _record_stall(self, stall: Stall) -> None:
        """Record one more tick of a stall. A tick counts once, however many loops are stalled in it."""
        if not self.stalls or self.stalls[-1].end_ns < stall.start_ns:
            self.stalls.append(replace(stall))
        elif self.stalls[-1].end_ns < stall.end_ns:
            self.stalls[-1].end_ns = stall.end_ns
            self.stalls[-1].length_s += TICK_S

    async def _expire_on_failure(self, deadline: asyncio.Timeout) -> None:
        await self._failed.wait()
        deadline.reschedule(0)

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._progress.pop(task, None)
        if error := _unexpected_error(task):
            self.tracebacks.append("".join(traceback.format_exception(error)))
            self.fail(task.get_name(), _crash_event(error))


def supervised_task(
    name: str, work: Coroutine[Any, Any, None], *, reports_progress: bool = False
) -> asyncio.Task[None]:
    """Start a task whose crash makes the current run invalid. Outside a run, a crash is logged.

    Args:
        name: What to call the task in a report, such as "observer of db1".
        reports_progress: Whether the task calls ``report_progress`` after each probe. It then also fails if it stalls.
    """
    progress = _TaskProgress() if reports_progress else None
    context = copy_context()
    context.run(_PROGRESS.set, progress)
    task = asyncio.create_task(work, name=name, context=context)
    if supervisor := _SUPERVISOR.get():
        supervisor.add_task(task, progress)
    else:
        task.add_done_callback(_log_crash)
    return task


@contextlib.asynccontextmanager
async def lab_task(name: str, work: Coroutine[Any, Any, None], lab_folder: Path) -> AsyncIterator[None]:
    """Run a task until the block ends. Its crash makes the current run and each later run on that lab invalid."""
    task = supervised_task(name, work)
    _LAB_TASKS[task] = lab_folder
    try:
        yield
    finally:
        del _LAB_TASKS[task]
        task.cancel()
        await asyncio.wait([task])


def supervise_lab_tasks(lab_folder: Path) -> None:
    """Make the current run depend on the tasks that ``lab_task`` has started for its lab."""
    if supervisor := _SUPERVISOR.get():
        for task in _tasks_of(lab_folder):
            supervisor.add_task(task, None)


def require_lab_tasks(lab_folder: Path) -> None:
    """Raise OwnFailureError if one of a lab's tasks has crashed. This is for tests that have no supervisor."""
    for task in _tasks_of(lab_folder):
        if task.done() and (error := _unexpected_error(task)):
            raise OwnFailureError(f"Outlast's {task.get_name()} {_crash_event(error)}")


def _tasks_of(lab_folder: Path) -> list[asyncio.Task[None]]:
    # The Python API runs each cluster in its own thread, so iterate over a copy.
    return [task for task, folder in _LAB_TASKS.copy().items() if folder == lab_folder]


def report_failure(name: str, event: str) -> None:
    """Make the current run invalid, if there is one. See ``RunSupervisor.fail``."""
    if supervisor := _SUPERVISOR.get():
        supervisor.fail(name, event)


def worker_stalls() -> tuple[Stall, ...]:
    """Return the stalls of the current run's workers so far, including one that still lasts."""
    supervisor = _SUPERVISOR.get()
    return tuple(supervisor.stalls) if supervisor else ()


def report_progress() -> None:
    """Tell the supervisor that the current task has completed a probe, whether or not the cluster answered it."""
    if progress := _PROGRESS.get():
        progress.idle_s = 0.0


async def sleep_between_probes(pause_s: float) -> None:
    """Report progress, and sleep. The pause does not count as a stall."""
    if progress := _PROGRESS.get():
        progress.idle_s = -pause_s
    await asyncio.sleep(pause_s)


def watch_process(
    name: str, wait: Callable[[], Awaitable[int]], log: Path, *, may_finish: bool = False
) -> asyncio.Task[None]:
    """Return a task that waits for a worker process, and makes the current run invalid when the process exits.

    Cancel the task before you stop the process.

    Args:
        wait: Returns the exit status. It is called again after a TimeoutError.
        may_finish: Whether the process may exit by itself with status 0.
    """
    supervisor = _SUPERVISOR.get() or RunSupervisor(log.parent)
    supervisor.logs.append(log)

    async def watch() -> None:
        status = None
        try:
            while status is None:
                with contextlib.suppress(TimeoutError):
                    status = await wait()
        except HostError:
            supervisor.is_lab_lost = True
            supervisor.fail(name, "lost its host, because the lab was removed or killed")
            return
        if status < 0:
            supervisor.fail(name, f"was ended by signal {-status} ({signal.strsignal(-status)})")
        elif name in supervisor.stopping_workers():
            supervisor.fail(
                name, f"was stopped by a signal from outside the run, and exited with status {status}"
            )
        elif status or not may_finish:
            event = f"ended early, with exit status {status}"
            if log_end := hide(last_lines(log, 2)):
                event += f"; its log ends with:\n{log_end}"
            supervisor.fail(name, event)

    return supervised_task(name, watch())


async def _every_tick(check: Callable[[], None]) -> None:
    while True:
        await asyncio.sleep(TICK_S)
        check()


def _unexpected_error(task: asyncio.Task[None]) -> BaseException | None:
    """Return a finished task's exception, unless the task had been asked to stop."""
    if task.cancelled():
        return None
    error = task.exception()
    return None if task.cancelling() else error


def _crash_event(error: BaseException) -> str:
    """Describe a task's error. Only Outlast's own messages are quoted, because others may contain a secret."""
    if isinstance(error, OutlastError):
        return f"failed: {error.message}"
    return f"crashed ({type(error).__name__})"


def _log_crash(task: asyncio.Task[None]) -> None:
    if error := _unexpected_error(task):
        _log.warning("Outlast's %s %s", task.get_name(), _crash_event(error))
