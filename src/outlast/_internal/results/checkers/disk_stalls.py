"""Decides whether stalls of this machine's disk explain a missed limit.

All hosts of a lab share one disk with each other and with other programs. While it stalls, no node can commit. That
can cost at most the time of the stall, and the operations that were due meanwhile.
"""

from __future__ import annotations

from dataclasses import replace

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.availability.after_healing import late_recovery
from outlast._internal.results.checkers.availability.rejoin import HELD_S, last_healing_ns
from outlast._internal.results.checkers.availability.windows import fault_windows, outside
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.definition import Slowed, definition_of
from outlast._internal.results.checkers.overload import NOT_BY_OVERLOAD, TOO_BUSY
from outlast._internal.results.checkers.overload_delay import (
    OUTAGE_DELAY_S_MAX,
    SHORTEST_TIMEOUT_SHARE,
    is_starved,
)
from outlast._internal.results.checkers.refusals import refusal_reason
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import NEVER, UNSENT


def invalidate_if_disk_stalled(finding: Finding, history: History, model_s: float = 0.0) -> Finding:
    """Turn a failed finding into ``invalid`` if it missed its limit by no more than the disk's stalls can have cost.

    Args:
        model_s: The downtime that the cluster manager's timeouts allow. Without it, no stall explains a promotion.
    """
    stalls_s = _stalls_s(history, history.start_ns, NEVER)
    if finding.verdict is not Verdict.FAIL or not stalls_s:
        return finding
    if (finding.cause and finding.cause.permanent) or refusal_reason(finding, history):
        return finding
    missed = [part for part in (finding, late_recovery(finding)) if part and _excess(part) > 0]
    if not missed or not all(_is_explained(part, history, model_s) for part in missed):
        return finding
    summary = finding.summary.partition(NOT_BY_OVERLOAD)[0]
    reason = f"{TOO_BUSY} (its disk stalled for {sum(stalls_s):.1f} s)"
    return replace(finding, verdict=Verdict.INVALID, summary=f"{reason}: {summary}", obstacle="overload")


def _excess(finding: Finding) -> float:
    return -(finding.margin or 0.0)


def _is_explained(finding: Finding, history: History, model_s: float) -> bool:
    if not isinstance(finding.limit, int | float):
        return False
    check = definition_of(finding.name)
    if check.slowed in (Slowed.TIMERS, Slowed.WORK):
        return _excess(finding) <= _delay_s(finding, finding.limit, history)
    stalls_s = _stalls_s(history, history.start_ns, history.end_ns)
    if not stalls_s:
        return False
    if check.symptom == "failover":
        return not finding.at_least and 0 < model_s * SHORTEST_TIMEOUT_SHARE <= max(stalls_s)
    stalled_share = sum(stalls_s) * NS_PER_S / (history.end_ns - history.start_ns)
    if check.slowed is Slowed.RATE:
        return _excess(finding) <= finding.limit * stalled_share

    ops = history.ops
    is_unsent = ops.error_is(UNSENT)
    if finding.name != "availability":  # the other checks cover only the time without a fault
        is_unsent = is_unsent & outside(ops.invoke_ns, fault_windows(history))
    dropped = min(int(np.count_nonzero(is_unsent)), stalled_share * len(ops))
    if check.slowed is Slowed.SHARE:
        return _excess(finding) * len(ops) <= dropped
    return check.slowed is Slowed.ERRORS and _excess(finding) <= dropped


def _delay_s(finding: Finding, limit_s: float, history: History) -> float:
    """Return how much the stalls can have added to a duration. Those that began after its limit do not count."""
    details = finding.evidence[0].details if finding.evidence else {}
    held_s = details.get(HELD_S)
    if details.get("ended") is False or (isinstance(held_s, float) and held_s > limit_s):
        return 0.0
    from_s = details.get("from_s")
    if isinstance(from_s, float):
        since_ns = history.start_ns + int(from_s * NS_PER_S)
    elif definition_of(finding.name).awaited:
        since_ns = last_healing_ns(history.faults) or history.start_ns
    else:
        return max(_stalls_s(history, history.start_ns, history.end_ns), default=0.0)
    stalls_s = _stalls_s(history, since_ns, since_ns + int(limit_s * NS_PER_S))
    # A disk that is always slow does not prolong a manager's timeouts, so many short stalls have a limited effect.
    return max([min(sum(stalls_s), OUTAGE_DELAY_S_MAX), *stalls_s])


def _stalls_s(history: History, since_ns: int, until_ns: int) -> list[float]:
    """Return the lengths of the stalls that overlap a period, except those in which a fault consumed the CPUs."""
    if history.lateness is None:
        return []
    lengths_s = []
    for end_ns, length_s in history.lateness.disk_stalls:
        start_ns = end_ns - int(length_s * NS_PER_S)
        if since_ns <= end_ns and start_ns <= until_ns and not is_starved(history.faults, start_ns, end_ns):
            lengths_s.append(length_s)
    return lengths_s
