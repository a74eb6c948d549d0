"""Detects that a stall of Outlast changed a drill's faults, or left them unattended."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import chain
from typing import Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.definition import Slowed, definition_of
from outlast._internal.results.checkers.overload_delay import is_starved
from outlast._internal.results.history.history import History
from outlast._internal.results.history.lateness import Lateness

_NOTABLE_STALL_S: Final = 0.5
_UNATTENDED_S: Final = 1.0
"""How long Outlast may stall during a fault. Its observers and the simulated operator stall with it."""
_SHIFT_SHARE_MAX: Final = 0.2
"""The part of a fault's length, or of the time between two faults, by which a stall may change it."""


def invalidate_if_distorted(finding: Finding, history: History) -> Finding:
    """Turn a failed finding into ``invalid`` if the cluster did not get the faults that the drill asked for.

    A much longer fault excuses anything, even lost writes. A smaller shift only changes how large an effect is, so it
    excuses nothing whose limit is zero.
    """
    if finding.verdict is not Verdict.FAIL:
        return finding
    reasons = distortions(history) if finding.limit else _prolonged(history, share=1 / 3)
    if (
        finding.limit and definition_of(finding.name).slowed is Slowed.NEVER
    ):  # the others are weighed as overload
        reasons = chain(reasons, unattended_faults(history))
    if (reason := next(reasons, None)) is None:
        return finding
    return replace(
        finding, verdict=Verdict.INVALID, summary=f"{reason}: {finding.summary}", obstacle="overload"
    )


def distortions(history: History) -> Iterator[str]:
    """Describe each fault whose length, or whose distance from another fault, a stall may have changed notably."""
    yield from _prolonged(history, _SHIFT_SHARE_MAX)
    own = _own_lateness(history)
    for fault in history.faults:
        late_s = min(
            own.lag_s(fault.planned_ns, fault.started_ns), (fault.started_ns - fault.planned_ns) / NS_PER_S
        )
        if late_s < _NOTABLE_STALL_S:
            continue
        gaps_s = (abs(other.planned_ns - fault.planned_ns) / NS_PER_S for other in history.faults)
        if any(0 < gap_s * _SHIFT_SHARE_MAX < late_s for gap_s in gaps_s):
            yield f"a stall of Outlast delayed {fault.fault} by {late_s:.1f} s, which changed the time between faults"


def unattended_faults(history: History) -> Iterator[str]:
    """Describe each fault during which Outlast stalled, unless a fault was consuming the CPUs on purpose."""
    own = _own_lateness(history)
    for fault in history.faults:
        period = fault.at_ns, fault.healing_ns or fault.end_ns or history.end_ns
        if (stalled_s := own.lag_s(*period)) > _UNATTENDED_S and not is_starved(history.faults, *period):
            yield f"Outlast neither observed nor operated the cluster for {stalled_s:.1f} s during {fault.fault}"


def _prolonged(history: History, share: float) -> Iterator[str]:
    """Describe each fault that was healed right after a stall that took more than ``share`` of its time."""
    own = _own_lateness(history)
    for fault in history.faults:
        if fault.healing_ns is None:
            continue
        stalled_s = own.lag_s(fault.healing_ns - NS_PER_S // 4, fault.healing_ns)
        lasted_s = (fault.healing_ns - fault.started_ns) / NS_PER_S
        if stalled_s > max(_NOTABLE_STALL_S, lasted_s * share):
            yield f"Outlast stalled for {stalled_s:.1f} s before it healed {fault.fault}, perhaps too late"


def _own_lateness(history: History) -> Lateness:
    """Return the stalls of the process that injects and heals the faults, without those of the load."""
    lateness = history.lateness or Lateness()
    return Lateness(lags=tuple(set(lateness.lags) - set(lateness.stalls)))
