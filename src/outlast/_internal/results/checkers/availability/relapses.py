"""Joins the interruptions under one fault into one outage, unless a steady period of service lies between them.

Otherwise, a commit every few seconds would hide an outage of any length.

Not every gap between two commits is an interruption. A slow disk, a conflict between transactions, one stale
connection or a stall of this machine must not lengthen an outage. Requests must keep failing, or hang.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.availability.duties import paused_moments
from outlast._internal.results.history.history import Ending, FaultRecord, History
from outlast._internal.results.history.op import ABANDONED, ABORTED, I64, NEVER, NO_ROW, UNSENT, Mask, Outcome

_FAILURES_MIN: Final = 2
_FAILING_NS_MIN: Final = NS_PER_S // 4
HANG_NS_MIN: Final = 3 * NS_PER_S
_HANG_FACTOR: Final = 4
"""A hang is at least this many times as long as a request usually took before the first fault."""
_BASELINE_NS: Final = 10 * NS_PER_S
"""The time before the first fault that shows which errors and latencies are normal for a workload."""
_IN_FLIGHT_NS: Final = NS_PER_S // 2
"""How far the edge of a gap may lie from the step that caused it, because requests were in flight."""
_CONFLICTS: Final = ("40001", "40P01", "23")
"""The SQLSTATEs and classes with which a working server rejects a transaction."""
_SLOWING: Final = frozenset(
    {"cpu_starve", "disk_slow", "net_corrupt", "net_delay", "net_jitter", "net_loss", "net_rate"}
)
"""The faults under which a request that takes long is slow service, and not a hang."""
_SEVERAL_FAULTS: Final = "cascading"
"""Has one record for the losses of several hosts, each of which is a fault of its own."""


class Interruption(NamedTuple):
    """A period without steady service.

    Attributes:
        ended: False if the workload ended first.
        relapses: How often service resumed in the period, only to stop again.
    """

    start_ns: int
    end_ns: int
    ended: bool = True
    relapses: int = 0


class RequestTimes(NamedTuple):
    """When some requests began and ended, in the order of their beginnings."""

    start_ns: I64
    end_ns: I64


def failed_requests(history: History, requests: Mask, served: Mask) -> Mask:
    """Return the requests that the cluster failed, without conflicts and errors that also occur without a fault."""
    ops = history.ops
    is_unserved = requests & ~served & (ops.complete_ns != NEVER)
    is_usual = is_unserved & ~ops.outcome_is(Outcome.OK) & _in_baseline(history, ops.complete_ns)
    conflicts = [text for text in ops.error_names if text.startswith(_CONFLICTS)]
    is_harmless = ops.error_is(UNSENT, ABORTED, ABANDONED, NO_ROW, *conflicts)
    failed: Mask = is_unserved & ~is_harmless & ~np.isin(ops.error, ops.error[is_usual])
    return failed


def request_times(history: History, selected: Mask | I64) -> RequestTimes:
    """Return the times of the operations that a mask or an ascending list of indices selects."""
    return RequestTimes(history.ops.invoke_ns[selected], history.ops.complete_ns[selected])


def find_interruptions(
    history: History, starts_ns: I64, ends_ns: I64, failures: RequestTimes, successes: RequestTimes
) -> list[Interruption]:
    """Return the gaps that interrupted the service, joined unless steady service lies between them.

    Args:
        starts_ns: When a client began to wait in each gap between two commits, in order.
        ends_ns: When each gap ended, or NEVER if it outlasted the workload.
    """
    if not history.steady_s or not history.faults:
        return []
    latencies_ns = (successes.end_ns - successes.start_ns)[_in_baseline(history, successes.end_ns)]
    usual_ns = int(np.median(latencies_ns)) if len(latencies_ns) else 0
    hang_ns = max(HANG_NS_MIN, _HANG_FACTOR * usual_ns)
    interruptions = []
    for index in np.flatnonzero((ends_ns - starts_ns >= _FAILING_NS_MIN) & (starts_ns < history.end_ns)):
        ended = bool(ends_ns[index] != NEVER)
        gap = Interruption(int(starts_ns[index]), int(ends_ns[index]) if ended else history.end_ns, ended)
        is_hang = _has_long_wait(gap, failures, successes) and _has_hung(history, gap, hang_ns)
        if is_hang or _has_kept_failing(history, gap, failures):
            interruptions.append(gap)
    return _join(history, interruptions)


def may_relapse(history: History, outage: Interruption, at_ns: int) -> bool:
    """Return whether an interruption that begins at ``at_ns`` would belong to ``outage``.

    It would not after a steady period, or once another fault has begun or ended.
    """
    if at_ns - outage.end_ns >= history.steady_s * NS_PER_S:
        return False
    steps_ns = paused_moments(history)
    for fault in history.faults:
        steps_ns += [fault.started_ns, _lasted_until_ns(fault)]
    since_ns = max(outage.end_ns - _IN_FLIGHT_NS, outage.start_ns + _IN_FLIGHT_NS)
    if any(since_ns < step_ns <= at_ns + _IN_FLIGHT_NS for step_ns in steps_ns):
        return False
    return any(
        fault.started_ns <= outage.start_ns + _IN_FLIGHT_NS and at_ns < _lasted_until_ns(fault)
        for fault in history.faults
        if fault.fault != _SEVERAL_FAULTS
    )


def _join(history: History, interruptions: Iterable[Interruption]) -> list[Interruption]:
    outages: list[Interruption] = []
    for gap in interruptions:
        if outages and may_relapse(history, outages[-1], gap.start_ns):
            earlier = outages.pop()
            outages.append(gap._replace(start_ns=earlier.start_ns, relapses=earlier.relapses + 1))
        else:
            outages.append(gap)
    if outages and outages[-1].relapses and may_relapse(history, outages[-1], history.end_ns):
        outages[-1] = outages[-1]._replace(ended=False)
    return outages


def _lasted_until_ns(fault: FaultRecord) -> int:
    """Return when a fault's healing began. An action, such as a rolling upgrade, may have several planned stops."""
    if fault.ending == Ending.COMPLETED:
        return fault.started_ns
    return fault.healing_ns or fault.healed_ns or NEVER


def _in_baseline(history: History, moments_ns: I64) -> Mask:
    fault_ns = min((fault.started_ns for fault in history.faults), default=0)
    return (moments_ns >= max(history.start_ns, fault_ns - _BASELINE_NS)) & (moments_ns < fault_ns)


def _has_kept_failing(history: History, gap: Interruption, failures: RequestTimes) -> bool:
    first, last = np.searchsorted(failures.start_ns, [gap.start_ns, gap.end_ns + 1])
    if last - first < _FAILURES_MIN:
        return False
    until_ns = min(gap.end_ns, int(failures.end_ns[first:last].max()))
    return _running_ns(history, int(failures.start_ns[first]), until_ns) >= _FAILING_NS_MIN


def _has_long_wait(gap: Interruption, *groups: RequestTimes) -> bool:
    """Return whether a long gap is mostly one request's wait, and not a sparse workload's pause after an error."""
    length_ns = gap.end_ns - gap.start_ns
    if length_ns < HANG_NS_MIN:
        return False
    for requests in groups:
        waits_ns = np.minimum(requests.end_ns, gap.end_ns) - np.maximum(requests.start_ns, gap.start_ns)
        if waits_ns.max(initial=0) >= length_ns // 2:
            return True
    return False


def _has_hung(history: History, gap: Interruption, hang_ns: int) -> bool:
    is_slowed = any(
        fault.fault in _SLOWING and fault.started_ns < gap.end_ns and gap.start_ns < _lasted_until_ns(fault)
        for fault in history.faults
    )
    return not is_slowed and _running_ns(history, gap.start_ns, gap.end_ns) >= hang_ns


def _running_ns(history: History, since_ns: int, until_ns: int) -> int:
    """Return the length of a period without the time in which Outlast itself was stalled."""
    running_ns = until_ns - since_ns
    for at_ns, lag_s in history.lateness.lags if history.lateness else ():
        running_ns -= max(0, min(at_ns, until_ns) - max(at_ns - int(lag_s * NS_PER_S), since_ns))
    return running_ns
