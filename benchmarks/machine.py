"""Clocks for benchmarks that measure entire labs."""

from __future__ import annotations

import time

import psutil


def clocks() -> tuple[float, float, float]:
    """Return the wall time, the machine's CPU time and this process's CPU time, in seconds."""
    used = psutil.cpu_times()
    return (
        time.monotonic(),
        used.user + used.nice + used.system + used.irq + used.softirq,
        time.process_time(),
    )
