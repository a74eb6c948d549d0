"""Scales Outlast's own timeouts to the speed and load of the machine.

Timeouts are chosen for an idle machine of ordinary speed. On a slow or busy machine, the same work takes
longer although nothing is wrong, so ``scaled`` multiplies Outlast's timeouts by one factor. The limits that
a database is judged by (downtime, detection, recovery) are never scaled, and neither are durations that the
user specified.

Each process measures the factor once, when it first needs a timeout. The measurement takes about 3 ms.
``OUTLAST_PACE`` overrides the factor for a process and its children. Patroni's acceptance tests scale their
timeouts similarly with ``timeout_multiplier`` (patroni/patroni features/environment.py).
"""

from __future__ import annotations

import contextlib
import math
import os
import time
from functools import cache
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import deadline_ns

VARIABLE: Final = "OUTLAST_PACE"
FACTOR_MAX: Final = 8.0
"""The largest factor by which timeouts are multiplied.

An event that takes longer than this multiple of its timeout is assumed never to happen.
"""
PROBE_ROUNDS: Final = 3
PROBE_STEPS: Final = 20_000
PROBE_NS: Final = 1_500_000
"""An upper bound on the benchmark loop's CPU time, in nanoseconds. It assumes an ordinary CPU core made in 2020.

Measurements with CPython 3.11 to 3.13 gave 0.6 to 1.2 ms.
"""


@cache
def factor() -> float:
    """Return the factor, from 1 to ``FACTOR_MAX``, by which this process multiplies its timeouts."""
    return current_factor()


def current_factor() -> float:
    """Measure the factor again, for a process that runs long enough for the machine's load to change."""
    with contextlib.suppress(ValueError):
        given = float(os.environ.get(VARIABLE, ""))
        if math.isfinite(given):
            return _clamped(given)
    return _clamped(_slowness() * (1 + _busyness()))


def scaled(timeout_s: float) -> float:
    """Return a timeout in seconds, extended for a slow or busy machine."""
    return timeout_s * factor()


def unscaled(timeout_s: float) -> float:
    """Return ``timeout_s`` divided by the factor. This is the inverse of ``scaled``.

    Some functions scale the timeout that they receive. Pass them a user's limit through this function, so that the
    limit stays as specified.
    """
    return timeout_s / factor()


def scaled_deadline_ns(timeout_s: float) -> int:
    """Return the monotonic time, in ns, at which a wait of scaled(timeout_s) that starts now must end."""
    return deadline_ns(scaled(timeout_s))


def describe() -> str:
    """Return a phrase that tells the user by how much timeouts are extended, and why."""
    times = factor()
    if times == 1:
        return "timeouts are not extended"
    why = f"set by {VARIABLE}" if VARIABLE in os.environ else "this machine is slow or busy"
    return f"timeouts extended {times:g}× ({why})"


def _clamped(raw: float) -> float:
    """Round a factor to one decimal and cap it at ``FACTOR_MAX``. Return 1 below 1.25, to ignore measurement noise."""
    return 1.0 if raw < 1.25 else min(FACTOR_MAX, round(raw, 1))


def _slowness() -> float:
    """Return the CPU time of a fixed loop here, relative to an ordinary core. The result is at least 1."""
    best = min(_probe() for _ in range(PROBE_ROUNDS))
    return max(1.0, best / PROBE_NS)


def _probe() -> int:
    start = time.thread_time_ns()
    total = 0
    for number in range(PROBE_STEPS):
        total += number & 7
    return time.thread_time_ns() - start


def _busyness() -> float:
    """Return the load per core.

    The load is the one-minute load average or the number of other runnable tasks, whichever is larger.

    Source: proc_loadavg(5). The fourth field of /proc/loadavg counts the tasks that are runnable now, including
    this process.
    """
    try:
        minute, _five, _fifteen, tasks, _last = Path("/proc/loadavg").read_text().split()
        now = int(tasks.partition("/")[0]) - 1
    except (OSError, ValueError):
        return 0.0
    return max(float(minute), now) / (os.cpu_count() or 1)
