"""Lengthens the polling intervals during an assessment, when many labs share the machine.

Data loss, downtime and split brain are measured by the clients, so they stay exact. Only the observed times of role
changes and of a node's recovery become less precise.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

SAVES_CPU: Final[ContextVar[bool]] = ContextVar("saves_cpu", default=False)
"""Whether to poll less often in order to save CPU time. It is set in processes that run an assessment's drills."""
_STRETCH: Final = 2.5


def poll_interval_s(usual_s: float) -> float:
    """Return the pause between two probes: ``usual_s``, or a longer pause if ``SAVES_CPU`` is set."""
    return usual_s * _STRETCH if SAVES_CPU.get() else usual_s
