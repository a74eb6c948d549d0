"""Bounded waits."""

from __future__ import annotations

import time
from collections.abc import Callable


def until_ready(obstacle: Callable[[], str], what: str, timeout_s: float, every_s: float = 1) -> None:
    """Wait until ``obstacle`` returns an empty string. The timeout error quotes its last answer."""
    deadline = time.monotonic() + timeout_s
    while last := obstacle():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout_s:g} s for {what}, but {last}")
        time.sleep(every_s)


def until_time(moment: float) -> None:
    """Wait for a moment on the monotonic clock, such as that of a step in a timeline."""
    time.sleep(max(0, moment - time.monotonic()))
