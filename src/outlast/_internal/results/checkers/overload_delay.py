"""Estimates how much of a limit violation an overloaded machine can explain.

Overload slows down work but does not affect timers. If processes waited for a CPU during a fraction p of the
time, work takes at most 1 / (1 - p) times as long. Overload explains a violation only if this extra time,
plus the measured stalls of Outlast's own event loop, covers the amount by which the limit was missed.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base import timeout_scaling
from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.availability.rejoin import last_healing_ns
from outlast._internal.results.checkers.base import Finding
from outlast._internal.results.checkers.definition import Slowed, definition_of
from outlast._internal.results.history.history import FaultRecord, History
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.op import NEVER

SLOWDOWN_MAX: Final = 16.0
"""The largest slowdown assumed for CPU-bound processes.

The slowdown is derived from CPU pressure, which saturates near 100% and cannot tell larger slowdowns apart.
"""
WAKING_SLOWDOWN_MAX: Final = 6.0
"""The largest slowdown assumed for processes that mostly sleep, such as a cluster manager's loop.

This factor is lower than ``SLOWDOWN_MAX`` because the scheduler favours such processes.
"""
FAILOVER_WORK_S: Final = 2.0
"""The assumed time for election, promotion and reconnection on an idle machine. The rest of an outage is timeouts."""
RECOVERY_WORK_S: Final = 10.0
"""The assumed time to start a node, rewind it and replay its WAL on an idle machine."""
WORK_S_MIN: Final = 0.25
"""The minimum amount of work, in seconds, that an activity is assumed to involve.

The estimate of the work is capped at the check's limit. Without this minimum, a limit of zero would imply that
there is no work for overload to slow down.
"""
OUTAGE_DELAY_S_MAX: Final = FAILOVER_WORK_S * (WAKING_SLOWDOWN_MAX - 1)

_SPANS_MAX: Final = 200
SHORTEST_TIMEOUT_SHARE: Final = 0.25
"""The shortest interruption of the primary that is assumed to be able to cause a failover.

The value is a rough estimate, given as a fraction of the downtime that the cluster manager's timeouts allow.
"""
_NOT_WEIGHED: Final = "no measured delay accounts for it"
_STARVING: Final = "cpu_starve"
"""The fault that consumes CPU time on purpose. The CPU pressure that it causes is part of the experiment."""


@dataclass(frozen=True, slots=True)
class Overload:
    """The delays that CPU contention caused on the machine that ran the lab, from ``since_ns`` to ``until_ns``.

    Attributes:
        starved: Whether a fault was consuming the CPUs on purpose. CPU pressure is then ignored.
    """

    lateness: Lateness
    since_ns: int
    until_ns: int
    starved: bool = False

    def slowdown(self, span_s: float | None = None) -> float:
        """Return the factor by which work was slowed down. O(samples).

        Args:
            span_s: If given, use the worst window of this length instead of the average over the entire
                period.
        """
        spans = [(self.since_ns, self.until_ns)]
        if span_s is not None:
            span_ns = int(span_s * NS_PER_S)
            starts = [at_ns for at_ns, _, _ in self.lateness.samples]
            starts = [at_ns for at_ns in starts if self.since_ns <= at_ns <= self.until_ns - span_ns]
            spans += [(at_ns, at_ns + span_ns) for at_ns in starts[:: len(starts) // _SPANS_MAX + 1]]
        shares = (self.lateness.shares(*span) for span in spans)
        running = min((1 if self.starved else 1 - wanted) * (1 - stolen) for wanted, stolen in shares)
        return 1 / max(running, 1 / SLOWDOWN_MAX)

    def stalled_s(self) -> float:
        """Return the total time for which Outlast's event loop stalled. The entire machine may have stalled with it."""
        return sum(
            lag_s
            for at_ns, lag_s in self.lateness.lags
            if self.since_ns <= at_ns and at_ns - lag_s * NS_PER_S <= self.until_ns
        )

    def delay_s(self, work_s: float, took_s: float, slowdown_max: float) -> float:
        """Return the longest delay that overload can have added to an activity.

        Args:
            work_s: How much of the activity is work, as opposed to timeouts, on an idle machine.
            took_s: How long the activity took.
            slowdown_max: The largest slowdown factor to assume.
        """
        slowdown = min(self.slowdown(took_s), slowdown_max)
        return max(work_s, WORK_S_MIN) * (slowdown - 1) + self.stalled_s()

    def recovery_s(self, slowdown_max: float = WAKING_SLOWDOWN_MAX) -> float:
        """Return how long a node's recovery may take on a machine that is this slow."""
        period_s = (self.until_ns - self.since_ns) / NS_PER_S
        return RECOVERY_WORK_S + self.delay_s(RECOVERY_WORK_S, period_s, slowdown_max)


def is_starved(faults: Sequence[FaultRecord], start_ns: int, end_ns: int) -> bool:
    """Return whether a fault was consuming the CPUs on purpose at some time in a period."""
    return any(
        fault.fault == _STARVING and fault.started_ns < end_ns and start_ns < (fault.healed_ns or NEVER)
        for fault in faults
    )


def unexplained(
    finding: Finding,
    overload: Overload,
    history: History | None,
    unsent: float = 0.0,
    model_s: float | None = None,
) -> str:
    """Return why overload does not explain a failed finding, or "" if the measured delays do explain it.

    Args:
        finding: A finding with the verdict ``fail``.
        overload: The delays during the period that the finding covers.
        history: The run's history. If it is None, overload can explain only findings about durations, throughput,
            or a wait of Outlast's that timed out.
        unsent: The fraction of operations that were not sent because of overload.
        model_s: The downtime that the cluster manager's timeouts allow. If it is None, overload cannot explain a
            missing or unwanted promotion.
    """
    check, margin = definition_of(finding.name), finding.margin
    if finding.evidence and finding.evidence[0].details.get("ended") is False:
        return "the outage never ended"
    if check.slowed is Slowed.WAITS:
        return _waited_enough(finding, overload)
    if check.symptom == "failover" and history is not None and model_s:
        return _promotions(finding, overload, history, model_s)
    if margin is None and check.awaited and history is not None:
        return _never_back(overload, history)
    if margin is None or margin > 0 or not isinstance(finding.limit, int | float):
        return _NOT_WEIGHED
    missed, limit = -margin, float(finding.limit)
    if check.slowed is Slowed.RATE:
        slowdown = overload.slowdown()
        return (
            f"it accounts for a slowdown of at most {slowdown:.1f}×"
            if (limit - missed) * slowdown < limit
            else ""
        )
    if check.slowed in (Slowed.SHARE, Slowed.ERRORS):
        return (
            _NOT_WEIGHED if history is None else _too_many_failed(finding, missed, overload, history, unsent)
        )
    if check.slowed is Slowed.TIMERS:
        delay_s = overload.delay_s(min(limit, FAILOVER_WORK_S), limit + missed, WAKING_SLOWDOWN_MAX)
    elif check.slowed is Slowed.WORK:
        delay_s = overload.delay_s(min(limit, RECOVERY_WORK_S), limit + missed, SLOWDOWN_MAX)
    else:
        return _NOT_WEIGHED
    return (
        f"it accounts for at most {delay_s:.1f} s of the {missed:.1f} s over the limit"
        if missed > delay_s
        else ""
    )


def _promotions(finding: Finding, overload: Overload, history: History, model_s: float) -> str:
    """Return why overload does not explain a missing or unwanted promotion, or "".

    Overload explains an unwanted promotion if its delay could make a short fault outlast the manager's timeouts. It
    explains a missing promotion if its delay could postpone the failover until the fault was over.
    """
    delay_s = overload.delay_s(FAILOVER_WORK_S, FAILOVER_WORK_S, WAKING_SLOWDOWN_MAX)
    shortest_s = model_s * SHORTEST_TIMEOUT_SHARE
    lengths_s = [
        ((fault.healing_ns or fault.end_ns or history.end_ns) - fault.started_ns) / NS_PER_S
        for fault in history.faults
    ]
    if finding.at_least:
        if any(shortest_s - FAILOVER_WORK_S <= length_s <= model_s + delay_s for length_s in lengths_s):
            return ""
        return f"it can delay a failover by at most {delay_s:.1f} s"
    primaries = [seen for seen in history.observations if seen.source == "node" and seen.role == "primary"]
    first = min(primaries, key=lambda seen: seen.at_ns).node if primaries else ""
    if finding.name == "unplanned_promotions":
        lengths_s = []
    elif not finding.limit and any(
        first in fault.targets and length_s > model_s
        for fault, length_s in zip(history.faults, lengths_s, strict=True)
    ):
        return f"the fault on {first} outlasted the cluster's timeouts"
    if max((length_s for length_s in lengths_s if length_s <= model_s), default=0.0) + delay_s >= shortest_s:
        return ""
    return f"a delay of at most {delay_s:.1f} s is too short to cause a failover"


def _waited_enough(finding: Finding, overload: Overload) -> str:
    """Return why overload does not explain a wait that timed out, or "".

    On a busy machine, Outlast already multiplies its timeouts by a factor. Overload normally explains a timeout
    only if the measured slowdown exceeds that factor.

    If the finding has a numeric value and limit but no evidence, then nothing failed: the run only completed fewer
    steps (the value) than were required (the limit). Overload explains this shortfall if the run could have
    completed enough steps without the slowdown.
    """
    slowdown = overload.slowdown(FAILOVER_WORK_S) + overload.stalled_s() / FAILOVER_WORK_S
    if (
        isinstance(finding.value, int | float)
        and isinstance(finding.limit, int | float)
        and not finding.evidence
    ):
        is_explained = (finding.value + 1) * slowdown > finding.limit
    else:
        is_explained = slowdown > timeout_scaling.factor()
    return (
        ""
        if is_explained
        else f"it accounts for a slowdown of at most {slowdown:.1f}×; {timeout_scaling.describe()}"
    )


def _too_many_failed(
    finding: Finding, missed: float, overload: Overload, history: History, unsent: float
) -> str:
    """Return why overload does not explain the number of failed operations, or "".

    Overload can account for two groups of operations: those that were never sent, and those that failed because it
    made the outages longer.
    """
    load_s = (history.end_ns - history.start_ns) / NS_PER_S
    if load_s <= 0 or not len(history.ops):
        return _NOT_WEIGHED
    check, work_s = definition_of(finding.name), FAILOVER_WORK_S
    includes_failovers = check.slowed is Slowed.SHARE and check.limit and check.limit.includes_detection
    if includes_failovers and isinstance(finding.limit, int | float):
        work_s = min(work_s * max(1, len(history.faults)), (1 - finding.limit) * load_s)
    during = Overload(overload.lateness, history.start_ns, history.end_ns, overload.starved)
    share = unsent + during.delay_s(work_s, FAILOVER_WORK_S, WAKING_SLOWDOWN_MAX) / load_s
    missed_share = missed / len(history.ops) if check.slowed is Slowed.ERRORS else missed
    return (
        f"it accounts for the failure of at most {share:.1%} of the operations"
        if missed_share > share
        else ""
    )


def _never_back(overload: Overload, history: History) -> str:
    """Return why overload does not explain a node's failure to recover, or "".

    The time since the last fault ended is compared with the time that recovery needs on a machine this slow.
    """
    since_ns = last_healing_ns(history.faults) or history.end_ns
    starved = is_starved(history.faults, since_ns, overload.until_ns)
    waiting = replace(overload, since_ns=since_ns, starved=starved)
    waited_s = (waiting.until_ns - waiting.since_ns) / NS_PER_S
    # A node that did come back has spent the time on crash recovery and a rewind, which are CPU-bound.
    needed_s = waiting.recovery_s(SLOWDOWN_MAX if _came_back_late(history) else WAKING_SLOWDOWN_MAX)
    return (
        f"even on this machine, recovery should take at most {needed_s:.0f} s" if waited_s > needed_s else ""
    )


def _came_back_late(history: History) -> bool:
    """Return whether a node was still down after the workload, and yet every node had caught up by the final read."""
    if history.final is None or history.final.missing:
        return False
    last_roles: dict[str, str] = {}
    for seen in sorted(history.observations, key=lambda seen: seen.at_ns):
        if seen.source == "node" and seen.at_ns <= history.end_ns:
            last_roles[seen.node] = seen.role
    caught_up = {content.node for content in history.final.contents}
    return any(role not in ("primary", "standby") for node, role in last_roles.items() if node in caught_up)
