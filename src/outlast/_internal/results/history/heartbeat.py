"""Heartbeats, by which the loops in a run's worker processes show that they are running.

A recording cannot show that: a client that waits for the database records as little as a client that has hung. Each
loop therefore has a memory-mapped file beside the recordings. The file holds one integer, which is the monotonic time
at which the loop expects to run again, or ``FINISHED`` or ``CRASHED``.
"""

from __future__ import annotations

import contextlib
import faulthandler
import mmap
import os
import signal
import struct
import threading
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.files import atomic_path

FINISHED: Final = 0
CRASHED: Final = -1
DUMP_SIGNAL: Final = signal.SIGUSR1
"""The signal that makes a worker log the stack of each thread, and exit."""

_SUFFIX: Final = ".heartbeat"
_STOPPING_SUFFIX: Final = ".stopping"
_STDERR: Final = 2
_VALUE: Final = struct.Struct("q")
_THREAD_INTERVAL_S: Final = 0.2


class Heartbeat:
    """The heartbeat of one loop. ``name`` appears in reports, as in "Outlast's connection probe crashed"."""

    def __init__(self, ops_folder: str, name: str) -> None:
        self._path = Path(ops_folder, name + _SUFFIX)
        self._value = memoryview(bytearray(_VALUE.size)).cast("q")

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Publish the heartbeat during the block, and then record how the block ended. An exception is logged."""
        self._path.parent.mkdir(parents=True, exist_ok=True)
        with atomic_path(self._path) as new, new.open("w+b", buffering=0) as file:
            file.write(_VALUE.pack(now_ns()))
            self._value = memoryview(mmap.mmap(file.fileno(), _VALUE.size)).cast("q")
        try:
            yield
        except BaseException:
            traceback.print_exc()  # a thread pool would keep the exception to itself
            self._value[0] = CRASHED
            raise
        self._value[0] = FINISHED

    def beat(self, due_ns: int) -> None:
        """Promise the next beat for about ``due_ns``. A loop that sleeps only briefly passes the current time."""
        self._value[0] = due_ns

    @contextlib.contextmanager
    def from_thread(self) -> Iterator[None]:
        """Beat from another thread during a block that makes blocking calls to the database."""
        stopped = threading.Event()

        def keep_beating() -> None:
            while not stopped.wait(_THREAD_INTERVAL_S):
                self.beat(now_ns())

        with self.running():
            thread = threading.Thread(target=keep_beating, name="heartbeat")
            thread.start()
            try:
                yield
            finally:
                stopped.set()
                thread.join()


def read_heartbeats(ops_folder: Path) -> dict[str, int]:
    """Return the value of each loop's heartbeat, by the loop's name."""
    values = {}
    with contextlib.suppress(FileNotFoundError):
        for name in sorted(os.listdir(ops_folder)):  # noqa: PTH208 - Path.glob would triple the time of a poll
            if name.endswith(_SUFFIX):
                values[name.removesuffix(_SUFFIX)] = _VALUE.unpack((ops_folder / name).read_bytes())[0]
    return values


def handle_signals(ops_folder: str, name: str, stop: Callable[[], None]) -> None:
    """Set up the signals of a worker process.

    SIGTERM and SIGINT call ``stop``. They also leave a mark for ``stopping_workers``, because a worker can take seconds
    to exit. ``DUMP_SIGNAL`` and fatal signals, such as SIGSEGV, write the stack of each thread to the log.
    """

    def on_signal(_number: int, _frame: object) -> None:
        stop()
        with contextlib.suppress(OSError):
            Path(ops_folder, name + _STOPPING_SUFFIX).touch()

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, on_signal)
    faulthandler.enable(_STDERR)
    faulthandler.register(DUMP_SIGNAL, _STDERR, chain=True)


def stopping_workers(ops_folder: Path) -> list[str]:
    """Return the names of the workers that have received a signal to stop."""
    return sorted(path.stem for path in ops_folder.glob(f"*{_STOPPING_SUFFIX}"))
