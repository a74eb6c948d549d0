"""Virtual time. Blocking code runs on greenlets, one at a time, in an order that depends only on the seed."""

from __future__ import annotations

import contextlib
import itertools
import math
from collections.abc import Callable
from heapq import heappop, heappush
from random import Random
from typing import Any, Final

from greenlet import GreenletExit, getcurrent, greenlet

from outlast._internal.lab.interfaces.simulation import SimulationError

EPOCH_S: Final = 1_000_000.0
"""The initial time. It is not 0, because Patroni uses 0 to mean "long ago"."""
_STEPS_AT_ONCE_MAX: Final = 100_000


class VirtualProcess:
    """A group of tasks that are paused or killed together."""

    def __init__(self, scheduler: Scheduler, host: str) -> None:
        self._scheduler = scheduler
        self.host = host
        self.is_alive = True
        self.is_running = True
        self.parked: list[Task] = []

    def pause(self) -> None:
        """Pause the process, as SIGSTOP does."""
        self.is_running = False

    def resume(self) -> None:
        """Resume the process, as SIGCONT does."""
        self.is_running = self.is_alive
        for task in self.parked:
            self._scheduler.wake(task, self._scheduler.jitter(0.001))
        self.parked = []

    def kill(self) -> None:
        """Stop scheduling the process's tasks.

        The tasks are unwound only when the run ends, so that their ``finally`` blocks cannot affect the run.
        """
        self.is_alive = self.is_running = False


class Task(greenlet):  # type: ignore[misc]
    """A simulated thread of a ``VirtualProcess``.

    ``ticket`` is a counter that grows each time a wait of the task ends. A scheduled wake-up carries the counter's
    value, so a wake-up that belongs to an earlier wait is recognised and ignored.
    """

    process: VirtualProcess
    ticket = 0
    interrupt: BaseException | None = None


class Scheduler:
    """Holds the virtual clock, the timers and the tasks. It serves one run at a time."""

    current: Task

    def __init__(self) -> None:
        self.reset(0)

    def reset(self, seed: int) -> None:
        """Reset the clock and the random number generator for a new run."""
        self.now = EPOCH_S
        self.rng = Random(seed)
        self.failure: BaseException | None = None
        self._queue: list[tuple[float, int, Any, int]] = [(math.inf, 0, None, 0)]
        self._order = itertools.count(1)
        self._tasks: list[Task] = []
        self._main = getcurrent()
        self._is_closing = False

    def jitter(self, usual_s: float) -> float:
        """Return a random duration between half and twice ``usual_s``. Short durations are more likely."""
        return usual_s * (0.5 + 1.5 * self.rng.random() ** 2)

    def after(self, delay_s: float, call: Callable[[], object]) -> None:
        """Schedule ``call`` to run after ``delay_s``. The call must not block."""
        heappush(self._queue, (self.now + delay_s, next(self._order), call, -1))

    def spawn(self, process: VirtualProcess, call: Callable[[], object], delay_s: float = 0.0) -> Task:
        """Start a task."""
        task = Task(call, self._main)
        task.process = process
        self._tasks.append(task)
        self.wake(task, delay_s)
        return task

    def wake(self, task: Task, delay_s: float = 0.0) -> None:
        """Schedule the end of a task's current wait."""
        heappush(self._queue, (self.now + delay_s, next(self._order), task, task.ticket))

    def sleep(self, seconds: float) -> None:
        """Sleep in virtual time. The clock simply advances if nothing else is due in the meantime."""
        if self.now + seconds < self._queue[0][0]:
            self.now += seconds
        else:
            self.block(seconds)

    def block(self, timeout_s: float = math.inf) -> None:
        """Suspend the current task until it is woken or the timeout is over."""
        if self._is_closing:
            raise GreenletExit
        if timeout_s != math.inf:
            self.wake(self.current, timeout_s)
        self._main.switch()

    def fail(self, error: BaseException) -> None:
        """Record a bug in the simulation, which ends the run.

        The error is stored instead of raised, so the run ends even if Patroni catches the exception.
        """
        self.failure = self.failure or error

    def run(self, script: Callable[[], None]) -> None:
        """Run until the script returns. Raises SimulationError."""
        first, queue, steps = self.spawn(VirtualProcess(self, ""), script), self._queue, 0
        try:
            while not first.dead and self.failure is None:
                at, _, what, ticket = heappop(queue)
                steps = steps + 1 if at == self.now else 0
                if what is None or steps > _STEPS_AT_ONCE_MAX:
                    raise RuntimeError("the simulation is stuck: virtual time has stopped advancing")
                self.now = at
                if ticket < 0:
                    what()
                elif ticket == what.ticket:
                    self._resume(what)
        except Exception as error:  # noqa: BLE001 - raised below
            self.fail(error)
        finally:
            failure = self.failure
            self._unwind()
        if failure is not None:
            raise SimulationError(f"the simulation failed: {failure!r}") from failure

    def _resume(self, task: Task) -> None:
        task.ticket += 1
        if not task.process.is_running:
            task.process.parked.append(task)
            return
        self.current = task
        if task.interrupt is None:
            task.switch()
        else:
            interrupt, task.interrupt = task.interrupt, None
            task.throw(interrupt)

    def _unwind(self) -> None:
        self._is_closing = True
        self._queue = [(-math.inf, 0, None, 0)]
        for task in self._tasks:
            if task:
                self.current = task
                with contextlib.suppress(Exception):  # the run is over, so errors no longer matter
                    task.throw()
        self._tasks = []


class Signal:
    """Lets tasks wait for a condition. Code that may have changed the condition must call ``notify``."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._waiting: list[tuple[Task, int, Callable[[], object]]] = []

    def until(self, is_met: Callable[[], object], timeout_s: float | None = None) -> bool:
        """Wait for the condition. Return False if the timeout came first."""
        scheduler = self._scheduler
        deadline = math.inf if timeout_s is None else scheduler.now + timeout_s
        while not is_met():
            if scheduler.now >= deadline - 1e-6:
                return False
            self._waiting.append((scheduler.current, scheduler.current.ticket, is_met))
            scheduler.block(deadline - scheduler.now)
        return True

    def notify(self) -> None:
        """Wake the tasks whose condition is met."""
        waiting, self._waiting = self._waiting, []
        for entry in waiting:
            task, ticket, is_met = entry
            if task.ticket != ticket:
                continue
            if is_met():
                self._scheduler.wake(task)
            else:
                self._waiting.append(entry)
