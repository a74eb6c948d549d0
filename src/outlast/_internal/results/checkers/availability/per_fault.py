"""Extends the downtime limit if faults follow each other quickly.

Each new fault restarts the cluster manager's timeouts, so the recovery legitimately takes longer.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import History

TAKES_DOWN: Final = frozenset(
    {
        *("process_kill", "process_stop", "process_pause", "host_power_off", "host_restart", "host_frozen"),
        *("cascading", "dcs_kill", "dcs_pause"),
    }
)


def judged_per_fault(judge: Callable[[History, float], Finding], history: History, limit: float) -> Finding:
    """Return the downtime finding, with a longer limit if further faults interrupted the cluster's recovery.

    Each quiet period, between two faults or after the last fault, is also judged alone. If the downtime in one such
    period exceeds the limit, the limit is not extended.

    Args:
        judge: Checks a history's downtime against a limit in seconds.
    """
    finding = judge(history, limit)
    if finding.verdict is not Verdict.FAIL:
        return finding
    from_s, until_s = (float(str(finding.evidence[0].details[key])) for key in ("from_s", "until_s"))
    calm_ns, extra_s = history.start_ns, 0.0
    for start_ns, end_ns in _setbacks(history):
        is_long = start_ns - calm_ns > limit * NS_PER_S
        if is_long and judge(_between(history, calm_ns, start_ns), limit).verdict is Verdict.FAIL:
            return finding
        calm_ns = max(calm_ns, end_ns)
        if seconds_in(history, start_ns) < until_s:
            extra_s = math.ceil(10 * (seconds_in(history, calm_ns) - from_s)) / 10
    if extra_s <= 0 or judge(replace(history, start_ns=calm_ns), limit).verdict is Verdict.FAIL:
        return finding
    finding = judge(history, round(limit + extra_s, 3))
    note = f"the limit is {limit:g} s plus {extra_s:g} s in which further members failed or several were down"
    return replace(finding, summary=f"{finding.summary}; {note}")


def _setbacks(history: History) -> list[tuple[int, int]]:
    """Return (start, end) in ns for each fault in ``TAKES_DOWN`` and each network partition, sorted by start.

    The end is the last moment of the fault at which two or more members were down together. If only one member was
    down, the end equals the start.
    """
    faults = [
        fault for fault in history.faults if fault.fault in TAKES_DOWN or fault.fault == "net_partition"
    ]
    setbacks, earlier_end_ns = [], 0
    for fault in sorted(faults, key=lambda fault: fault.started_ns):
        end_ns = fault.healed_ns or history.end_ns
        several_ns = end_ns if len(fault.targets) > 1 else min(end_ns, earlier_end_ns)
        setbacks.append((fault.started_ns, max(fault.started_ns, several_ns)))
        earlier_end_ns = max(earlier_end_ns, end_ns)
    return setbacks


def _between(history: History, start_ns: int, end_ns: int) -> History:
    ops = history.ops
    events = int((ops.invoke_ns < end_ns).sum() + (ops.complete_ns < end_ns).sum())
    attempts = tuple(attempt for attempt in history.connections if attempt.end_ns < end_ns)
    return replace(history, ops=ops.until(events), connections=attempts, start_ns=start_ns, end_ns=end_ns)
