"""Time functions for measurement and for display.

Measurements and deadlines use CLOCK_MONOTONIC in nanoseconds. That clock is shared by all processes on a
machine, and clock faults do not affect it. The wall time functions provide timestamps for display and file names.
"""

from __future__ import annotations

import time
from datetime import UTC, datetime

from outlast._internal.base.units import NS_PER_S

now_ns = time.monotonic_ns
"""Return CLOCK_MONOTONIC in nanoseconds. All processes on the machine share this clock."""


def deadline_ns(timeout_s: float) -> int:
    """Return the monotonic time, in ns, at which a wait of timeout_s seconds that starts now must end."""
    return now_ns() + int(timeout_s * NS_PER_S)


def seconds_until(deadline: int) -> float:
    """Return the seconds left until a monotonic deadline in ns, 0.0 once it has passed."""
    return max(0.0, (deadline - now_ns()) / NS_PER_S)


def seconds_between(start_ns: int, end_ns: int) -> float:
    return (end_ns - start_ns) / NS_PER_S


def timestamp() -> str:
    """Return wall time in UTC, sortable and usable in a file name, for example ``20260102T030405Z``."""
    return datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")


def wall_ms() -> int:
    """Return wall time in milliseconds since the Unix epoch, which is the unit that JavaScript uses."""
    return time.time_ns() // 1_000_000
