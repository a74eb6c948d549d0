"""Replaces Patroni's ``time``, ``random``, ``threading`` and thread pools with virtual-time versions."""

from __future__ import annotations

import functools
import threading
from collections.abc import Callable, Iterable, Sequence
from types import ModuleType, SimpleNamespace
from typing import Any, Final
from weakref import WeakValueDictionary

from outlast._internal.systems.patroni.simulation.adapter.context import nothing
from outlast._internal.systems.patroni.simulation.adapter.sandbox import Sandbox, stand_in
from outlast._internal.systems.patroni.simulation.model.scheduler import Scheduler, Signal, Task

_BLOCK_UNDER_LOCKS: Final = ("patroni.async_executor", "patroni.ha", "patroni.postgresql.rewind")
"""The Patroni modules whose locks must be ``VirtualLock`` objects, which make other simulated threads wait.

In other modules, switching to another simulated thread while a lock is held does no harm. Those modules get the
much faster native RLock.
"""
_THREAD_START_S: Final = 0.0005


class VirtualLock:
    """A reentrant lock for the scheduler's tasks, which stand in for Patroni's threads."""

    def __init__(self, clock: Scheduler) -> None:
        self._clock = clock
        self._released = Signal(clock)
        self._owner: Task | None = None
        self._depth = 0
        self._is_wanted = False

    def acquire(self) -> None:
        task = self._clock.current
        if self._depth and self._owner is not task:
            self._is_wanted = True
            self._released.until(lambda: not self._depth)
        self._owner = task
        self._depth += 1

    def release(self, *_error: object) -> None:
        self._depth -= 1
        if self._is_wanted:
            self._released.notify()

    __enter__ = acquire
    __exit__ = release


class VirtualEvent:
    """A ``threading.Event`` in virtual time."""

    def __init__(self, clock: Scheduler) -> None:
        self._signal = Signal(clock)
        self._is_set = False

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        self._signal.notify()

    def clear(self) -> None:
        self._is_set = False

    def wait(self, timeout: float | None = None) -> bool:
        return self._signal.until(self.is_set, timeout)


class VirtualCondition(VirtualEvent):
    """A ``threading.Condition`` in virtual time. It needs no lock, since its users block only in ``wait``."""

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_error: object) -> None:
        pass

    def wait(self, timeout: float | None = None) -> bool:
        """Wait for the next notification."""
        self.clear()
        return super().wait(timeout)

    def wait_for(self, predicate: Callable[[], bool], timeout: float | None = None) -> bool:
        return self._signal.until(predicate, timeout)

    notify = notify_all = VirtualEvent.set


class VirtualFuture:
    """A future whose function runs in a new simulated thread of the caller's simulated process."""

    def __init__(self, clock: Scheduler, call: Callable[..., object], *args: object) -> None:
        self._done = VirtualEvent(clock)
        self._value: object = None
        self.done_at = 0.0

        def run() -> None:
            self._value, self.done_at = call(*args), clock.now
            self._done.set()

        clock.spawn(clock.current.process, run, clock.jitter(_THREAD_START_S))

    def done(self) -> bool:
        return self._done.is_set()

    def result(self) -> object:
        """Wait for the call's value."""
        self._done.wait()
        return self._value


def _as_completed(futures: Sequence[VirtualFuture]) -> list[VirtualFuture]:
    for future in futures:
        future.result()
    return sorted(futures, key=lambda future: future.done_at)


def _threading(clock: Scheduler, lock: Callable[[], object]) -> ModuleType:
    running: WeakValueDictionary[Task, Thread] = WeakValueDictionary()

    class Thread:
        def __init__(
            self, target: Callable[..., object] | None = None, args: Sequence[object] = (), **_options: object
        ) -> None:
            if target is not None:
                self.run = functools.partial(target, *args)

        def start(self) -> None:
            VirtualFuture(clock, self._run_as_current)

        def _run_as_current(self) -> None:
            self.ident = clock.current
            running[clock.current] = self
            self.run()

    return stand_in(
        Thread=Thread,
        Lock=lock,
        RLock=lock,
        Event=functools.partial(VirtualEvent, clock),
        Condition=functools.partial(VirtualCondition, clock),
        current_thread=lambda: running.get(clock.current) or SimpleNamespace(ident=clock.current),
        main_thread=nothing,
        local=SimpleNamespace,
        stack_size=None,
    )


def install(sandbox: Sandbox, clock: Scheduler) -> None:
    """Replace the time, random and threading modules of the simulated Patroni with versions driven by ``clock``."""

    def map_in_parallel(call: Callable[[Any], object], items: Iterable[object]) -> list[object]:
        futures = [VirtualFuture(clock, call, item) for item in items]
        return [future.result() for future in futures]

    now = functools.partial(getattr, clock, "now")
    executor = stand_in(submit=functools.partial(VirtualFuture, clock), shutdown=nothing)
    pool = stand_in(map=map_in_parallel, close=nothing, join=nothing)
    sandbox.modules |= {
        "time": stand_in(time=now, monotonic=now, sleep=clock.sleep),
        "random": stand_in(
            randint=lambda low, high: low + int(clock.rng.random() * (high - low + 1)),
            shuffle=lambda items: clock.rng.shuffle(items),
        ),
        "threading": _threading(clock, threading.RLock),
        "concurrent": stand_in(futures=stand_in(as_completed=_as_completed)),
        "multiprocessing.pool": stand_in(ThreadPool=lambda _size: pool),
        "patroni.thread_pool": stand_in(
            configure_global_pool=nothing, get_executor=lambda: executor, PatroniThreadPoolExecutor=None
        ),
    }
    blocking = _threading(clock, functools.partial(VirtualLock, clock))
    sandbox.overrides |= {name: {"threading": blocking} for name in _BLOCK_UNDER_LOCKS}
