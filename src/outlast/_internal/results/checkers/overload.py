"""Detects an overloaded machine. Timing verdicts are unreliable on such a machine, so they become ``invalid``.

Overload never excuses data loss, split brain or replicas that differ, because safety must not depend on speed. A failed
check also stays failed if it missed its limit by more than the measured delays explain, or if its result cannot be
compared with those delays. The module ``overload_delay`` makes that comparison. Finally, the server may have explicitly
refused clients. A check stays failed if those refusals are enough to exceed the check's limit.

The one exception is a stall that changed the faults themselves; see ``distorted_faults``.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.availability.after_healing import late_recovery
from outlast._internal.results.checkers.availability.healing import HEALED_MEANWHILE
from outlast._internal.results.checkers.availability.rejoin import HELD_S, last_healing_ns
from outlast._internal.results.checkers.availability.windows import fault_windows, outside
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.definition import Slowed, definition_of
from outlast._internal.results.checkers.distorted_faults import distortions, unattended_faults
from outlast._internal.results.checkers.overload_delay import (
    FAILOVER_WORK_S,
    OUTAGE_DELAY_S_MAX,
    RECOVERY_WORK_S,
    SHORTEST_TIMEOUT_SHARE,
    WAKING_SLOWDOWN_MAX,
    Overload,
    is_starved,
    unexplained,
)
from outlast._internal.results.checkers.refusals import refusal_reason
from outlast._internal.results.history.access import without_probes
from outlast._internal.results.history.history import FaultRecord, History
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.op import UNSENT, Mask, Ops, Outcome

WANTED_SHARE_MAX: Final = 0.5
"""The limit on CPU pressure, which is the fraction of time in which some process waited for a CPU.

Above this limit, processes wait for a CPU most of the time, so timing is unreliable.
"""
STOLEN_SHARE_MAX: Final = 0.1
LAG_S_MAX: Final = 1.0
FAULT_LATE_S_MAX: Final = 2.0
UNSENT_SHARE_MAX: Final = 0.25
"""The limit on the fraction of operations that were not sent because every client was busy.

Only operations that were due while the database was responding and no fault was active count. Above the
limit, the cluster did not receive the load that the drill specifies.
"""
PAD_NS: Final = NS_PER_S
ANSWERED_NS: Final = NS_PER_S // 4
HUNG_NS: Final = 2 * NS_PER_S
"""The duration above which an operation counts as hung: it is waiting for the database, not for a CPU."""
HEALTH_CHECK_S: Final = 5.0
"""The assumed delay after which a manager takes a node for unhealthy, unless its timeouts are very short."""
NOT_BY_OVERLOAD: Final = "; overload does not explain this: "
TOO_BUSY: Final = "this machine was too busy"


def is_by_time(name: str) -> bool:
    """Return whether findings with this name depend on timing, as durations, throughput and error counts do."""
    return definition_of(name).slowed is not Slowed.NEVER


def too_busy(
    lateness: Lateness | None, faults: tuple[FaultRecord, ...], start_ns: int, end_ns: int, margin_ns: int = 0
) -> str:
    """Return why the machine was too overloaded for timing verdicts from ``start_ns`` to ``end_ns``, or "".

    Args:
        margin_ns: CPU pressure is ignored for this long at each end of the period, unless that leaves no time
            in between.
    """
    if lateness is None:
        return ""
    wanted, stolen = lateness.shares(start_ns, end_ns)
    if end_ns - start_ns > 2 * margin_ns:
        wanted, _ = lateness.shares(start_ns + margin_ns, end_ns - margin_ns)
    lag_s = lateness.lag_s(start_ns, end_ns)
    reasons = []
    if wanted > WANTED_SHARE_MAX and not is_starved(faults, start_ns, end_ns):
        reasons.append(f"CPU pressure {wanted:.0%}, limit {WANTED_SHARE_MAX:.0%}")
    if stolen > STOLEN_SHARE_MAX:
        reasons.append(f"CPU steal time {stolen:.0%}, limit {STOLEN_SHARE_MAX:.0%}")
    if lag_s > LAG_S_MAX:
        reasons.append(f"Outlast itself stalled for {lag_s:.1f} s, limit {LAG_S_MAX:g} s")
    return f"{TOO_BUSY} ({'; '.join(reasons)})" if reasons else ""


def outage_grace_s(
    lateness: Lateness, faults: tuple[FaultRecord, ...], since_ns: int, until_ns: int
) -> float:
    """Return how many seconds past its usual timeout a run should wait for an outage to end.

    The wait began at ``since_ns``, and the timeout passed at ``until_ns``. The result is 0 unless the machine was
    overloaded. Overload may have prolonged the outage. The run must wait longer to see the outage end, because only an
    outage that ended can be attributed to overload.
    """
    if not too_busy(lateness, faults, since_ns - PAD_NS, until_ns, 2 * PAD_NS):
        return 0.0
    return OUTAGE_DELAY_S_MAX + Overload(lateness, since_ns, until_ns).stalled_s()


def recovery_grace_s(
    lateness: Lateness, faults: tuple[FaultRecord, ...], since_ns: int, until_ns: int
) -> float:
    """Return how much longer to wait for a node, until no CPU pressure can explain that it has not recovered.

    The result is 0 if overload does not explain the wait from ``since_ns`` to ``until_ns``.
    """
    overload = Overload(lateness, since_ns, until_ns, is_starved(faults, since_ns, until_ns))
    waited_s = (until_ns - since_ns) / NS_PER_S
    if not too_busy(lateness, faults, since_ns, until_ns) or waited_s > overload.recovery_s():
        return 0.0
    unsampled_s = 2 * PAD_NS / NS_PER_S
    return RECOVERY_WORK_S * WAKING_SLOWDOWN_MAX + overload.stalled_s() + unsampled_s - waited_s


def missed_health_check_reason(
    lateness: Lateness, faults: tuple[FaultRecord, ...], since_ns: int, until_ns: int, model_s: float
) -> str | None:
    """Describe the overload in a period if it can have made a sound node miss a health check, or return None.

    Args:
        model_s: The downtime that the cluster manager's timeouts allow.
    """
    reason = too_busy(lateness, faults, since_ns, until_ns)
    overload = Overload(lateness, since_ns, until_ns, is_starved(faults, since_ns, until_ns))
    delay_s = overload.delay_s(FAILOVER_WORK_S, (until_ns - since_ns) / NS_PER_S, WAKING_SLOWDOWN_MAX)
    if reason and delay_s >= min(HEALTH_CHECK_S, model_s * SHORTEST_TIMEOUT_SHARE):
        return reason
    return None


def invalidate_if_overloaded(
    finding: Finding,
    lateness: Lateness | None,
    faults: tuple[FaultRecord, ...],
    start_ns: int,
    history: History | None = None,
    model_s: float | None = None,
) -> Finding:
    """Turn a failed or unknown finding into ``invalid`` if overload can have caused it.

    Overload is measured over the period that the finding's first evidence names, or else over all samples.

    Args:
        start_ns: When the workload started. The times in the evidence are relative to this time.
        history: The run's history. Without it, overload cannot be shown to explain failed operations, promotions or
            a slow recovery.
        model_s: The downtime that the cluster manager's timeouts allow. It is needed to decide whether overload
            explains a promotion.
    """
    if lateness is None or not lateness.samples or finding.verdict not in (Verdict.FAIL, Verdict.UNKNOWN):
        return finding
    if finding.obstacle == "idle-requests" or not definition_of(finding.name).may_be_late(finding.anomalies):
        return finding
    if late := late_recovery(finding):
        # Only a delay after the healing explains a late recovery. The same delay also lengthened the whole outage.
        weighed = invalidate_if_overloaded(late, lateness, faults, start_ns, history, model_s)
        is_whole_excess = round((finding.margin or 0.0) - (late.margin or 0.0), 2) >= 0
        if weighed.verdict is Verdict.FAIL or is_whole_excess:
            return replace(weighed, value=finding.value, limit=finding.limit, evidence=finding.evidence)
    since_ns, until_ns = lateness.samples[0][0], lateness.samples[-1][0]
    details = finding.evidence[0].details if finding.evidence else {}
    held_s = details.get(HELD_S)
    if isinstance(held_s, float) and isinstance(finding.limit, int | float) and held_s > finding.limit:
        return finding
    from_s = details.get("from_s", details.get("first_s"))
    until_s = details.get("until_s", details.get("last_s"))
    if isinstance(from_s, float) and isinstance(until_s, float):
        since_ns = start_ns + int(from_s * NS_PER_S) - PAD_NS
        until_ns = start_ns + int(until_s * NS_PER_S) + PAD_NS
    # An unthrottled workload keeps the CPUs busy before and after an outage, but not during it. The samples at the
    # outage's start and end include some of that busy time. Without the margin, those samples would make every short
    # outage look like overload.
    margin_ns = 2 * PAD_NS if finding.name == "outage" else 0
    reason = too_busy(lateness, faults, since_ns, until_ns, margin_ns)
    if not reason and finding.margin is None and definition_of(finding.name).awaited:
        # A quiet start of the run must not hide the load under which a node had to recover.
        reason = too_busy(lateness, faults, last_healing_ns(faults) or since_ns, until_ns)
    ignores_pressure = not reason or is_starved(faults, since_ns, until_ns)
    if (
        not reason
        and finding.verdict is Verdict.FAIL
        and (stalled_s := lateness.stalled_s(since_ns, until_ns))
    ):
        reason = _stall_reason(stalled_s)
    if not reason:
        return finding
    if finding.verdict is Verdict.FAIL:
        overload = Overload(lateness, since_ns, until_ns, ignores_pressure)
        unsent = 0.0 if history is None else unsent_share(history)
        why = unexplained(finding, overload, history, unsent, model_s)
        why = why or _late_before_healing(finding, overload, faults, start_ns)
        if history is not None:
            why = refusal_reason(finding, history) or why
        if why:
            return replace(finding, summary=f"{finding.summary}{NOT_BY_OVERLOAD}{why}")
    return replace(
        finding, verdict=Verdict.INVALID, summary=f"{reason}: {finding.summary}", obstacle="overload"
    )


def invalidate_if_unobserved(finding: Finding, lateness: Lateness | None) -> Finding:
    """Turn a duration that passed into ``invalid`` if the workers' stalls can have hidden enough to exceed its limit.

    Downtime counts only from when a client tries to write, so a stalled worker misses the start of an outage. In the
    same way, it misses the oldest of the stale reads.
    """
    if lateness is None or finding.verdict is not Verdict.PASS or finding.margin is None:
        return finding
    if definition_of(finding.name).slowed is not Slowed.TIMERS or not isinstance(finding.limit, int | float):
        return finding
    limit_ns = int(finding.limit * NS_PER_S)
    hidden_s = max((lateness.stalled_s(at_ns, at_ns + limit_ns) for at_ns, _ in lateness.stalls), default=0.0)
    if hidden_s <= max(finding.margin, 0.0):
        return finding
    summary = f"{_stall_reason(hidden_s)}, so the limit may have been exceeded unobserved: {finding.summary}"
    return replace(finding, verdict=Verdict.INVALID, summary=summary, obstacle="overload")


def _stall_reason(stalled_s: float) -> str:
    return f"{TOO_BUSY} (Outlast's load stalled for {stalled_s:.1f} s)"


def _late_before_healing(
    outage: Finding, overload: Overload, faults: tuple[FaultRecord, ...], start_ns: int
) -> str:
    """Return why overload cannot explain the part of an outage before its fault was healed, or "" if it can.

    Healing may reboot a host, which loads the machine, but that load cannot have delayed anything before the
    healing.
    """
    details = outage.evidence[0].details if outage.evidence else {}
    from_s = details.get("from_s")
    if not (
        details.get(HEALED_MEANWHILE) and isinstance(from_s, float) and isinstance(outage.limit, int | float)
    ):
        return ""
    limit_ns = start_ns + int((from_s + outage.limit) * NS_PER_S)
    healings_ns = [fault.healing_ns for fault in faults if fault.healing_ns and fault.healing_ns > limit_ns]
    if not healings_ns:
        return ""
    healing_ns = min(healings_ns)
    has_stalled = overload.lateness.stalled_s(overload.since_ns, healing_ns) > 0
    if not has_stalled and not too_busy(overload.lateness, faults, overload.since_ns, healing_ns, PAD_NS):
        return "the machine was not overloaded until the limit had passed and the fault was healed"
    until_healing = replace(outage, value=outage.limit + (healing_ns - limit_ns) / NS_PER_S)
    why = unexplained(until_healing, replace(overload, until_ns=healing_ns), None)
    return f"before the fault was healed, {why}" if why else ""


def unsent_share(history: History) -> float:
    """Return the fraction of operations that were not sent, for lack of a free client, while the database was up.

    An operation counts only if it was due after the workload started, and at a time when three conditions held: no
    fault was active, operations of the same kind were being acknowledged, and no client was hung. At other times,
    the clients may be waiting for the database instead of a CPU. O(n log n).
    """
    ops = history.ops
    due = outside(ops.invoke_ns, fault_windows(history)) & (ops.invoke_ns >= history.start_ns)
    due = without_probes(ops, due) & _while_answered(ops) & ~_while_hung(ops)
    count = int(due.sum())
    unsent = due & ops.error_is(UNSENT) & ops.outcome_is(Outcome.FAIL)
    return int(np.count_nonzero(unsent)) / count if count else 0.0


def _while_answered(ops: Ops) -> Mask:
    """Return a mask of operations that were due within ``ANSWERED_NS`` of a success of the same kind."""
    answered = np.zeros(len(ops), dtype=np.bool_)
    for name in ops.f_names:
        same = ops.f_is(name)
        acks, due_ns = np.sort(ops.complete_ns[same & ops.outcome_is(Outcome.OK)]), ops.invoke_ns[same]
        answered[same] = np.searchsorted(acks, due_ns + ANSWERED_NS) > np.searchsorted(
            acks, due_ns - ANSWERED_NS
        )
    return answered


def _while_hung(ops: Ops) -> Mask:
    """Return the mask of operations that were due while a hung operation (see ``HUNG_NS``) was in flight."""
    hung = ops.complete_ns - HUNG_NS > ops.invoke_ns
    hung &= ~ops.error_is(UNSENT)
    begun = np.searchsorted(np.sort(ops.invoke_ns[hung]), ops.invoke_ns)
    return np.greater(begun, np.searchsorted(np.sort(ops.complete_ns[hung]), ops.invoke_ns))


def figures(
    lateness: Lateness, faults: tuple[FaultRecord, ...] = (), unsent: float | None = None
) -> dict[str, JSON] | None:
    """Return the overload figures for reports, or None if no samples were recorded.

    Args:
        unsent: The result of ``unsent_share``.
    """
    if not lateness.samples:
        return None
    since_ns, until_ns = lateness.samples[0][0], lateness.samples[-1][0]
    wanted, stolen = lateness.shares(since_ns, until_ns)
    return {
        "wanted": round(wanted, 4),
        "stolen": round(stolen, 4),
        "lag_s": round(lateness.lag_s(since_ns, until_ns), 3),
        "fault_late_s": round(lateness.fault_late_s, 3),
        "look_s": round(lateness.look_s, 3),
        "unsent": None if unsent is None else round(unsent, 4),
        "too_busy": too_busy(lateness, faults, since_ns, until_ns) or None,
    }


def _stalls_under_faults(history: History, lateness: Lateness) -> Iterator[str]:
    """Describe each stall of the load at a time when it could have missed what a fault did.

    Any stall counts while a fault is being injected. So do stalls that add up to ``LAG_S_MAX`` until shortly after
    the fault, unless a fault was consuming the CPUs on purpose.
    """
    for fault in history.faults:
        since_ns, injected_ns = fault.started_ns - PAD_NS // 2, fault.started_ns + PAD_NS
        until_ns = (fault.healing_ns or fault.end_ns or history.end_ns) + 2 * PAD_NS
        stalled_s = lateness.stalled_s(since_ns, until_ns)
        is_long = stalled_s >= LAG_S_MAX and not is_starved(history.faults, since_ns, until_ns)
        if is_long or lateness.stalled_s(since_ns, injected_ns):
            yield f"the load stalled for {stalled_s:.1f} s during {fault.fault}, so it may have missed the effects"


@dataclass(frozen=True, slots=True)
class AsPlanned:
    """Checks that the machine kept up with the plan.

    The verdict is ``invalid`` if a fault was injected or healed too late, if the load stalled under it, or if the
    machine was overloaded and too many operations were not sent because every client was busy.
    """

    name: ClassVar[str] = "as_planned"

    def check(self, history: History, deadline: int) -> Finding:
        """Check the delays that the run recorded. The check passes if none were recorded. O(n log n)."""
        lateness = history.lateness
        if lateness is None or not lateness.samples:
            return Finding(self.name, Verdict.PASS, "Outlast's own delays were not recorded")
        reason = too_busy(lateness, history.faults, lateness.samples[0][0], lateness.samples[-1][0])
        unsent = unsent_share(history)
        wrong = []
        if lateness.fault_late_s > FAULT_LATE_S_MAX:
            wrong.append(
                f"a fault was injected {lateness.fault_late_s:.1f} s late (limit {FAULT_LATE_S_MAX:g} s)"
            )
        wrong += [
            *_stalls_under_faults(history, lateness),
            *distortions(history),
            *unattended_faults(history),
        ]
        if unsent > UNSENT_SHARE_MAX and reason:
            wrong.append(
                f"{unsent:.0%} of the operations were not sent because every client was busy (limit "
                f"{UNSENT_SHARE_MAX:.0%})"
            )
        if wrong:
            said = "; ".join([reason or TOO_BUSY, *wrong])
            return Finding(self.name, Verdict.INVALID, said, evidence=(Evidence(said),), obstacle="overload")
        return Finding(self.name, Verdict.PASS, "faults and operations started on schedule")
