"""Lengthens the polling intervals during an assessment, when many labs share the machine.

The workload's clients measure data loss, downtime and split brain from their own operations, so these figures stay
exact. The observed times of role changes and of a node's recovery do come from polling, and become less precise.
"""

from __future__ import annotations

import time
from contextvars import ContextVar
from typing import Final

SAVES_CPU: Final[ContextVar[bool]] = ContextVar("saves_cpu", default=False)
"""Whether to poll less often in order to save CPU time. It is set in processes that run an assessment's drills."""
_STRETCH: Final = 2.5


def poll_interval_s(usual_s: float) -> float:
    """Return the pause between two probes: ``usual_s``, or a longer pause if ``SAVES_CPU`` is set."""
    return usual_s * _STRETCH if SAVES_CPU.get() else usual_s


def until_tick_s(interval_s: float) -> float:
    """Return the time until the monotonic clock reaches the next multiple of ``interval_s``.

    Pollers that sleep for this long wake up together. A wake-up with cold caches costs more than most probes do.
    """
    return interval_s - time.monotonic() % interval_s
