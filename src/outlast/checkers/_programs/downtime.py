"""A program's downtime, and how much later than the cluster it recovered."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final, NamedTuple

import numpy as np

from outlast.checkers._programs.losses import listed, with_headline
from outlast.checkers._programs.requests import record_of
from outlast.checkers.availability.command import ENDED
from outlast.checkers.availability.outage import Outage
from outlast.checkers.base import Finding, Verdict, worst
from outlast.checkers.causes.cause import Cause
from outlast.checkers.durability.writes import acks_of, durable_acks_of, seconds_in
from outlast.history._programs import ProgramRecord, commit_function
from outlast.history.history import JSON, History
from outlast.history.op import I64, NONE, Mask, Outcome
from outlast.history.wording import rounded_seconds, seconds_beside
from outlast.units import NS_PER_S

RECOVERY: Final = "program_recovery"
RECOVERED_AFTER: Final = "recovered_after_cluster_s"
"""``RECOVERY`` and ``RECOVERED_AFTER`` are keys in the evidence details.

The first describes the program's recovery. The second is how many seconds after the cluster it recovered, or
None if it never did.
"""

_IDLE_NS: Final = 3 * NS_PER_S
"""A program is considered idle once it has done nothing for this long and for three of its usual pauses."""
_PROBE_PAUSE_NS: Final = 13 * NS_PER_S // 10
"""A longer interval than this between the connection probe's commits means that the cluster was down."""
_SAME_TIME_S: Final = 1.0
_STEADY_COMMITS: Final = 4
_STEADY_NS: Final = 10 * NS_PER_S
_ADVICE: Final = (
    "Reconnect after a connection error, and set connect_timeout, tcp_user_timeout and TCP keepalives, so that the "
    "program does not wait for a server that is gone."
)


class _Gap(NamedTuple):
    finding: Finding
    start_ns: int
    end_ns: int
    ended: bool


@dataclass(frozen=True, slots=True)
class ProgramOutage(Outage):
    """The longest time without a surviving commit, or without an operation that the program reported as successful."""

    def _of_workload(self, history: History) -> Finding:
        record, function = record_of(history, self.workload), commit_function(self.workload)
        ops = history.ops
        reported, committed = acks_of(history, self.workload), acks_of(history, function)
        if not history.programs or not (reported | committed).any():
            return Outage._of_workload(self, history)
        work_ns = np.sort(ops.complete_ns[reported | committed])
        if reason := _untested(history, record, work_ns):
            return Finding(self.name, Verdict.INVALID, reason, limit=self.limit)
        history = _while_running(history, work_ns)
        gaps = [self._gap(history, self.workload, reported)] if reported.any() else []
        tables: list[str] = []
        # If a program mostly reads, its commits are a poor measure of its downtime.
        if 2 * committed.sum() >= reported.sum() or _is_steady(history, ops.complete_ns[committed]):
            overall = self._gap(history, function, durable_acks_of(history, function))
            stalled = dict(self._stalled_tables(history, record, overall))
            if record.reports_in_batches:
                gaps = []
            gaps += [overall, *stalled.values()]
            tables = list(stalled)
        verdict = worst(candidate.finding.verdict for candidate in gaps)
        gap = max(
            gaps,
            key=lambda candidate: (
                candidate.finding.verdict is verdict,
                candidate.end_ns - candidate.start_ns,
            ),
        )
        # Each fault can explain two long pauses. Any other is the program's own, for example between bursts.
        pauses = np.sort(np.diff(work_ns))[: -2 * len(history.faults) or None]
        pause_s = max(_pause_ns(work_ns), int(pauses.max(initial=0)) * bool(history.faults)) / NS_PER_S
        is_own_pause = gap.ended and pause_s > max(_SAME_TIME_S, 0.9 * (gap.end_ns - gap.start_ns) / NS_PER_S)
        finding = gap.finding if is_own_pause else self._described(history, record, gap, tables)
        over_s = (gap.end_ns - gap.start_ns) / NS_PER_S - (self.limit or 0)
        if verdict is Verdict.FAIL and gap.ended and pause_s > max(over_s, _SAME_TIME_S):
            summary = f"{finding.summary}; that may include its usual pause of {rounded_seconds(pause_s)}"
            return replace(finding, verdict=Verdict.UNKNOWN, summary=summary)
        return finding

    def _gap(self, history: History, function: str, served: Mask) -> _Gap:
        """Return the longest gap between the ``served`` operations, ignoring the function's other acks."""
        ops = history.ops
        if not served.any():  # No commit survived, so keep only the first ack to mark where the gap starts.
            served = np.arange(len(ops)) == np.argmax(acks_of(history, function))
        only = replace(ops, value=np.where(served | ~ops.outcome_is(Outcome.OK), ops.value, NONE))
        finding = Outage(function, self.limit, lasting=False)._of_workload(replace(history, ops=only))
        details = finding.evidence[0].details
        start_ns, end_ns = (
            history.start_ns + int(float(str(details[key])) * NS_PER_S) for key in ("from_s", "until_s")
        )
        return _Gap(finding, start_ns, end_ns, bool(details["ended"]))

    def _stalled_tables(
        self, history: History, record: ProgramRecord, overall: _Gap
    ) -> Iterator[tuple[str, _Gap]]:
        """Yield the tables that were written steadily until the outage, and stayed idle long after it.

        Otherwise a worker's heartbeats would hide a web server that never reconnects.
        """
        ops, function = history.ops, commit_function(self.workload)
        durable = durable_acks_of(history, function)
        for table in sorted({name for names in record.tables for name in names}):
            served = durable & np.isin(
                ops.key, [key for key, names in enumerate(record.tables) if table in names]
            )
            if overall.ended and _is_steady(history, times := ops.complete_ns[served]):
                gap = self._gap(history, function, served)
                margin_ns = max(_IDLE_NS, 5 * _pause_ns(np.sort(times)))
                is_of_fault = any(abs(gap.start_ns - fault.started_ns) < _IDLE_NS for fault in history.faults)
                is_longer = gap.end_ns - gap.start_ns > overall.end_ns - overall.start_ns + margin_ns
                if is_longer and (is_of_fault or abs(gap.start_ns - overall.start_ns) < _IDLE_NS):
                    yield table, gap

    def _described(self, history: History, record: ProgramRecord, gap: _Gap, tables: list[str]) -> Finding:
        """Return a gap's finding, extended with how the program's recovery compares with the cluster's."""
        finding, back_ns = gap.finding, _cluster_back_ns(history, record, gap)
        if back_ns is None or not history.faults:
            return finding
        who = f"your program's writes to {listed(tables)}" if tables else "your program"
        late_s = max(0, gap.end_ns - back_ns) / NS_PER_S
        if not gap.ended:
            recovery = (
                f"{who} never recovered, although the cluster accepted writes for the last "
                f"{rounded_seconds(late_s)}"
            )
        elif late_s < _SAME_TIME_S:
            recovery = f"{who} recovered within {_SAME_TIME_S:g} s of the cluster"
        else:
            recovery = f"{who} recovered {rounded_seconds(late_s)} later than the cluster"
        lasted = seconds_beside((gap.end_ns - gap.start_ns) / NS_PER_S, self.limit)
        details: dict[str, JSON] = {
            RECOVERY: recovery,
            RECOVERED_AFTER: round(late_s, 3) if gap.ended else None,
        }
        evidence = replace(finding.evidence[0], details={**finding.evidence[0].details, **details})
        if gap.ended:
            finding = replace(finding, summary=f"{finding.summary}; {recovery}", evidence=(evidence,))
        else:
            evidence = replace(
                evidence, message=f"no successful operation after {seconds_in(history, gap.start_ns):.1f} s"
            )
            finding = replace(
                finding, summary=f"at least {lasted} of downtime; {recovery}", evidence=(evidence,)
            )
        is_own_fault = late_s >= _SAME_TIME_S and (
            not gap.ended or back_ns - gap.start_ns <= (self.limit or 0) * NS_PER_S
        )
        if finding.verdict is not Verdict.FAIL or not is_own_fault:
            return finding
        sentence = (
            f"New connections could commit from {seconds_in(history, back_ns):.1f} s on, so the rest of the delay "
            "was in your program."
        )
        finding = replace(finding, cause=Cause("program-slow-to-recover", sentence, remedy=_ADVICE))
        over = f", so its downtime of {lasted} is over the limit of {self.limit:g} s" * gap.ended
        return with_headline(finding, f"Y{recovery[1:]}{over}.")


def _pause_ns(times_ns: I64) -> int:
    """Return a program's usual pause: the 90th percentile of its pauses, capped at the third longest."""
    pauses = np.sort(np.diff(times_ns))
    return int(pauses[min(len(pauses) * 9 // 10, max(0, len(pauses) - 3))]) if len(pauses) else 0


def _is_steady(history: History, times_ns: I64) -> bool:
    """Return whether these commits went on without a long pause up to the first fault."""
    fault_ns = min((fault.started_ns for fault in history.faults), default=0)
    before = np.sort(times_ns[(times_ns >= fault_ns - _STEADY_NS) & (times_ns < fault_ns)])
    if len(before) < _STEADY_COMMITS:
        return False
    longest_ns, lasted_ns = int(np.diff(before).max()), fault_ns - int(before[0])
    has_stopped = fault_ns - int(before[-1]) > 2 * longest_ns + NS_PER_S // 5
    return not has_stopped and lasted_ns > max(NS_PER_S, 2.5 * longest_ns)


def _exit_ns(history: History) -> int | None:
    """Return when a single-process program exited successfully before the end of the run, or None."""
    ops = history.ops
    ends = np.flatnonzero(ops.f_is(ENDED))
    first = ends[np.argmin(ops.process[ends])] if len(ends) else None
    if first is None or ops.outcome[first] != Outcome.OK or ops.complete_ns[first] >= history.end_ns:
        return None
    return int(ops.complete_ns[first])


def _untested(history: History, record: ProgramRecord, work_ns: I64) -> str:
    """Return why the program was not running and busy when the faults were injected, or ""."""
    if not history.faults:
        return ""
    if not record.has_connected:
        return "\n".join(["your program was not seen to connect. Its output ends with:", *record.last_lines])
    fault_ns = min(fault.started_ns for fault in history.faults)
    idle_ns = fault_ns - int(work_ns[work_ns <= fault_ns].max(initial=history.start_ns))
    if (exit_ns := _exit_ns(history)) and max(exit_ns, work_ns[-1]) < max(
        fault.started_ns for fault in history.faults
    ):
        return (
            f"your program finished at {seconds_in(history, exit_ns):.1f} s, before a fault was injected; give it more "
            "work, or set workload.command.restart=true"
        )
    if idle_ns > max(
        min(_IDLE_NS, fault_ns - history.start_ns - NS_PER_S // 2), NS_PER_S, 3 * _pause_ns(work_ns)
    ):
        return (
            f"your program had committed nothing for {rounded_seconds(idle_ns / NS_PER_S)} when the first fault was "
            "injected; move its start-up work to a set-up step, and keep it busy"
        )
    return ""


def _while_running(history: History, work_ns: I64) -> History:
    """End the history at the program's last operation, if it recovered and then exited by itself."""
    exit_ns, last_ns = _exit_ns(history), int(work_ns[-1])
    if not history.faults:
        return replace(
            history,
            start_ns=max(history.start_ns, int(work_ns[0])),
            end_ns=last_ns if exit_ns else history.end_ns,
        )
    settled_ns = max(fault.at_ns for fault in history.faults)
    if exit_ns is None or exit_ns - last_ns > _IDLE_NS or last_ns < settled_ns:
        return history
    ops = history.ops
    timeline = int(ops.timeline[ops.outcome_is(Outcome.OK) & (ops.complete_ns <= last_ns)].max())
    has_followed = not timeline or history.final is None or timeline == history.final.timeline
    return replace(history, end_ns=min(last_ns, history.end_ns)) if has_followed else history


def _cluster_back_ns(history: History, record: ProgramRecord, gap: _Gap) -> int | None:
    """Return when the cluster's own downtime within a gap ended, or None if it is not known to have ended."""
    times = record.writable_ns or [
        attempt.end_ns for attempt in history.connections if attempt.outcome == "committed"
    ]
    if not times or (times[-1] < gap.end_ns - _IDLE_NS):
        return None
    pauses = [
        (end - start, end)
        for start, end in pairwise(times)
        if end > gap.start_ns and start < gap.end_ns and end - start > _PROBE_PAUSE_NS
    ]
    return max(pauses)[1] if pauses else gap.start_ns
