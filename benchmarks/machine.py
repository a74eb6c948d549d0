"""The clocks by which benches measure whole labs."""

from __future__ import annotations

import time

import psutil


def clocks() -> tuple[float, float, float]:
    """Return seconds of wall time, of all the machine's processors, and of this process."""
    used = psutil.cpu_times()
    return (
        time.monotonic(),
        used.user + used.nice + used.system + used.irq + used.softirq,
        time.process_time(),
    )
