"""Lets a signal stop a long computation that an event loop cannot cancel."""

from __future__ import annotations

import contextlib
import signal
import threading
from collections.abc import Iterator


@contextlib.contextmanager
def interruptible() -> Iterator[None]:
    """Raise KeyboardInterrupt inside the block on Ctrl-C, SIGTERM or SIGHUP. Only the main thread gets signals."""
    with contextlib.ExitStack() as handlers:
        if threading.current_thread() is threading.main_thread():
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                previous = signal.signal(number, signal.default_int_handler)
                handlers.callback(signal.signal, number, previous)
        yield
