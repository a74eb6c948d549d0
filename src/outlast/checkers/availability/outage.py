"""Outage: for how long after a fault nothing was acknowledged that lasted."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import ClassVar, Final

import numpy as np

from outlast.checkers.availability._connections import with_new_connections
from outlast.checkers.availability._moments import primary_since_ns
from outlast.checkers.availability._per_fault import judged_per_fault
from outlast.checkers.base import Evidence, Finding, Verdict
from outlast.checkers.durability.writes import (
    acks_of,
    durable_acks_of,
    final_values,
    no_final_read,
    nothing_acknowledged,
    requests_of,
    seconds_in,
    writes_of,
)
from outlast.history.history import FaultRecord, History, NodeObservation
from outlast.history.op import ABANDONED, ABORTED, I64, NEVER, NONE, UNSENT, Mask, Outcome
from outlast.history.wording import rounded_seconds, seconds_beside
from outlast.units import NS_PER_S

_MANAGERS = ("manager", "dcs")

_SAME_REPORT_NS: Final = 100
"""Acks that are this close were counted by one line of a program's output."""

_IDLE_NS_MAX: Final = NS_PER_S // 4
_IDLE_SHARE_MAX: Final = 0.1
"""Reconnection is not measured if more than both of these may have been the pause between two writes."""

OPEN_NS_MIN: Final = NS_PER_S // 10
"""An op that ends with the load was asked this short before: nothing is known of it, and nothing is wrong."""


@dataclass(frozen=True, slots=True)
class Gap:
    """The longest time without a surviving ack. fault: the one that began nearest to it, or None.

    ended: False when the load ended first. detect_s, promote_s, route_s: its parts, None where the
    observations show no new primary; together they are seconds. promote_s alone is None if detection was not observed
    separately, and detect_s then covers both; route_s alone if clients wrote too rarely to measure it.
    partition: of a log, where only that one is meant.
    """

    start_ns: int
    end_ns: int
    ended: bool
    fault: FaultRecord | None = None
    detect_s: float | None = None
    promote_s: float | None = None
    route_s: float | None = None
    partition: int | None = None

    @property
    def seconds(self) -> float:
        """Its length."""
        return (self.end_ns - self.start_ns) / NS_PER_S


def availability(history: History, workload: str = "append", *, lasting: bool = True) -> float:
    """Return the share of the application's ops that succeeded and, with lasting, survived.

    An op that was due and not sent counts as failed. Outlast's own probes do not count, nor do ops that were due
    before the load began, while clients were still connecting.
    """
    begun = history.ops.invoke_ns >= history.start_ns
    writes = int((requests_of(history, workload) & begun).sum())
    served = durable_acks_of(history, workload, lasting=lasting) & begun
    return int(served.sum()) / writes if writes else 0.0


def longest_gap(history: History, workload: str = "append", *, lasting: bool = True) -> Gap:
    """Return the longest time in which clients asked and got no ack that survived.

    It begins with the first op, open or new, that has no such ack yet, so a time in which nobody asked is no outage;
    it ends with the next ack. Nothing before the load's start or the first fault's counts. One that the load's end
    cuts off is at least that long: ``ended`` is False then. An ack that the final read misses ends no gap; without a
    final read, or with lasting off, every ack counts; with lasting off, every time counts as one in which was asked.
    A log of several partitions is out while any of them is. Acks to Outlast's own probes end no gap. O(n log n).
    """
    return max(*_gaps(history, workload, lasting, not lasting), key=lambda gap: gap.seconds)


def _gaps(history: History, workload: str, lasting: bool, always_asking: bool) -> tuple[Gap, Gap]:
    """Return the longest gap that ended, and the one that the load's end cut off; of no length where there is none."""
    ops = history.ops
    writes, survived = requests_of(history, workload), durable_acks_of(history, workload, lasting=lasting)
    acks = np.sort(ops.complete_ns[survived])
    begin_ns = history.start_ns or (int(acks[0]) if len(acks) else 0)
    begin_ns = max(begin_ns, min((fault.started_ns for fault in history.faults), default=begin_ns))
    end_ns = max(begin_ns, history.end_ns or (int(acks[-1]) if len(acks) else 0))
    inside = acks[acks > begin_ns]
    # The first ack at or after the load's end, of an op that was open then, still says when an outage was over.
    inside = inside[: int(np.searchsorted(inside, end_ns)) + 1]
    moments = np.concatenate([[begin_ns], inside])
    # A program of somebody's tells of an op when it is done: it may be asking at any time, at its own pace.
    starts = moments if always_asking else _first_asked(history, writes, moments)
    pause_ns = 2 * _usual_pause_ns(acks) if always_asking else 0
    lengths = inside - np.minimum(starts[:-1], inside)
    place = int(np.argmax(lengths)) if len(lengths) else -1
    over = (int(inside[place] - lengths[place]), int(inside[place])) if place >= 0 else (begin_ns, begin_ns)
    is_open = end_ns - int(starts[-1]) >= OPEN_NS_MIN + pause_ns
    last = writes & (ops.complete_ns > moments[-1]) & ~ops.error_is(UNSENT)
    was_served = bool(last.any() and ops.error_is(ABORTED, ABANDONED)[last].all())
    tail = Gap(
        int(starts[-1]) if is_open or always_asking else end_ns, end_ns, ended=was_served or not is_open
    )
    gaps = [Gap(*over, ended=True), tail]
    if lasting and final_values(history, f"{workload}@1") is not None:
        gaps += _partition_gaps(history, writes, survived, begin_ns, end_ns)
    longest = (
        max(
            (gap for gap in gaps if gap.ended is ended),
            key=lambda gap: gap.seconds,
            default=Gap(end_ns, end_ns, True),
        )
        for ended in (True, False)
    )
    return _split(next(longest), history, survived), _split(next(longest), history, survived)


def _usual_pause_ns(acks: I64) -> int:
    """Return how long a program usually takes between two acks. Not the median: its clients may write in step."""
    pauses = np.diff(acks)
    pauses = pauses[pauses > _SAME_REPORT_NS]
    return int(np.quantile(pauses, 0.9, method="lower")) if len(pauses) else 0


def _partition_gaps(
    history: History, writes: Mask, survived: Mask, begin_ns: int, end_ns: int
) -> Iterator[Gap]:
    """Yield each partition's longest gap, and the one that the load's end cut off if there is one.

    A gap lasts while some client waits for the partition and none gets an ack from it. A client waits from an op's
    start to its ack, or else until its next op: meanwhile it looks for the partition's leader, which is not recorded.
    """
    ops = history.ops
    by_process = np.argsort(ops.process, kind="stable")
    is_followed = ops.process[by_process[1:]] == ops.process[by_process[:-1]]
    until = np.full(len(ops), NEVER)
    until[by_process[:-1][is_followed]] = ops.invoke_ns[by_process[1:][is_followed]]
    until[survived] = ops.complete_ns[survived]
    # Ops that no client was free to send have a process of their own, which waits for nothing.
    is_client = np.isin(ops.process, np.unique(ops.process[~ops.outcome_is(Outcome.FAIL)]))
    asked = np.flatnonzero(
        writes & is_client & (ops.key != NONE) & (until > begin_ns) & (ops.invoke_ns < end_ns)
    )
    asked = asked[np.argsort(ops.key[asked], kind="stable")]
    partitions, firsts = np.unique(ops.key[asked], return_index=True)
    for partition, mine in zip(partitions.tolist(), np.split(asked, firsts[1:]), strict=False):
        since, reach = np.maximum(ops.invoke_ns[mine], begin_ns), np.maximum.accumulate(until[mine])
        is_last = np.append(since[1:] > reach[:-1], True)  # before a time in which nobody waits
        acks = np.sort(until[mine][survived[mine]])
        starts = np.sort(np.concatenate([since[np.roll(is_last, 1)], acks[acks < end_ns]]))
        ends = np.minimum(
            np.append(acks, NEVER)[np.searchsorted(acks, starts, side="right")],
            reach[is_last][np.searchsorted(reach[is_last], starts)],
        )
        place = int(np.argmax(np.where(ends == NEVER, 0, ends - starts)))
        if ends[place] != NEVER:
            yield Gap(int(starts[place]), int(ends[place]), ended=True, partition=partition)
        # A client that is pinned to another node is refused all the time; the next ack may just not have been due.
        pause_ns = 2 * int(np.median(np.diff(acks))) if len(acks) > 2 else 0
        if ends[-1] == NEVER and end_ns - starts[-1] >= OPEN_NS_MIN + pause_ns:
            yield Gap(int(starts[-1]), end_ns, ended=False, partition=partition)


def _first_asked(history: History, writes: Mask, moments: I64) -> I64:
    """Return when it was first asked from each moment on: at once where an op is open, NEVER where none follows."""
    ops = history.ops
    invoked, completed = ops.invoke_ns[writes], ops.complete_ns[writes]
    begun = np.sort(invoked)
    ended = np.sort(
        np.where(completed == NEVER, invoked, completed)
    )  # an op whose client is gone asks no more
    after = np.searchsorted(begun, moments, side="right")
    following = np.append(begun, NEVER)[after]
    is_open = after > np.searchsorted(ended, moments, side="right")
    return np.where(is_open, moments, following)


def _split(gap: Gap, history: History, survived: Mask) -> Gap:
    """Return the gap with the fault that began nearest to it, and its parts as far as a new primary was observed.

    detect: until the manager or DCS no longer shows the old primary as leader, or anyone is primary in its
    place; promote: until a node other than the old primary says itself that it is primary; route: until the first
    ack that survived. Observations are samples, so a moment that was sampled later than what must follow it is
    moved back to that. There are no parts when the same node came back, even on a new timeline.
    """
    begun = [fault for fault in history.faults if fault.started_ns < gap.end_ns]
    fault = min(begun, key=lambda fault: abs(fault.started_ns - gap.start_ns), default=None)
    ordered = sorted(history.observations, key=lambda seen: seen.at_ns)
    old, timeline = "", 0
    for seen in ordered:
        if seen.at_ns > gap.start_ns:
            break
        if seen.role == "primary" and seen.timeline >= timeline:
            old, timeline = seen.node, seen.timeline
    later = [seen for seen in ordered if gap.start_ns < seen.at_ns]

    def replaces(seen: NodeObservation) -> bool:
        return seen.role == "primary" and seen.node != old

    def shows_loss(seen: NodeObservation) -> bool:
        return replaces(seen) or (seen.source in _MANAGERS and seen.node == old and seen.role != "primary")

    promoted = next((seen for seen in later if seen.source == "node" and replaces(seen)), None)
    detected_ns = next((seen.at_ns for seen in later if shows_loss(seen)), None)
    ending = np.flatnonzero(survived & (history.ops.complete_ns == gap.end_ns))
    came_back = len(ending) > 0 and history.ops.node_name(int(ending[0])) == old
    if not old or promoted is None or detected_ns is None or not gap.ended or came_back:
        return replace(gap, fault=fault)
    promoted_ns = max(gap.start_ns, min(primary_since_ns(history, promoted.node, promoted.at_ns), gap.end_ns))
    detected_ns = min(detected_ns, promoted_ns)
    route_ns = gap.end_ns - promoted_ns
    sent_ns = int(history.ops.invoke_ns[ending].min(initial=gap.end_ns))
    idle_ns = min(sent_ns - promoted_ns, _usual_pause_ns(np.sort(history.ops.complete_ns[survived])))
    was_idle = idle_ns > max(_IDLE_NS_MAX, _IDLE_SHARE_MAX * route_ns)
    return replace(
        gap,
        fault=fault,
        detect_s=(detected_ns - gap.start_ns) / NS_PER_S,
        promote_s=(promoted_ns - detected_ns) / NS_PER_S if detected_ns < promoted_ns else None,
        route_s=None if was_idle else route_ns / NS_PER_S,
    )


@dataclass(frozen=True, slots=True)
class Outage:
    """Holds ``outage_s`` and ``connect_outage_s`` to a limit in seconds; without one it only measures.

    lasting: whether only acks that the final read finds count; False for loads whose values nobody can read back, or
    were deleted on purpose. always_asking: the clients are programs that may be waiting at any time, without an op on
    record; implied where lasting is False. required: the user stated the limit, so a program must report its ops.
    per_fault: the limit counts again from each fault that removes a member.
    """

    workload: str = "append"
    limit: float | None = None
    lasting: bool = True
    always_asking: bool = False
    required: bool = False
    per_fault: bool = False

    name: ClassVar[str] = "outage"

    def check(self, history: History, deadline: int) -> Finding:
        """Return the outage in seconds as value; its evidence has the parts and the availability. O(n log n).

        INVALID when nothing was acknowledged, UNKNOWN where an outage within the limit is only a lower bound: without
        a final read (an ack that is lost ends no outage), and when it was not over at the end of the load.
        """
        if self.per_fault and self.limit is not None:
            return judged_per_fault(self._against, history, self.limit)
        return self._against(history, self.limit)

    def _against(self, history: History, limit: float | None) -> Finding:
        return with_new_connections(replace(self, limit=limit)._of_workload(history), history, limit)

    def _of_workload(self, history: History) -> Finding:
        if not self.lasting and not writes_of(history, self.workload).any():
            summary = "the program reported no operations, so no outage can be measured"
            return Finding(
                self.name, Verdict.UNKNOWN if self.required else Verdict.PASS, summary, limit=self.limit
            )
        if not acks_of(history, self.workload).any():
            return nothing_acknowledged(self.name, self.limit)
        over, cut_off = _gaps(history, self.workload, self.lasting, self.always_asking or not self.lasting)
        gap = max(over, cut_off, key=lambda gap: gap.seconds)
        is_too_long = self.limit is not None and gap.seconds > self.limit
        if self.lasting and final_values(history, self.workload) is None and not is_too_long:
            return no_final_read(self.name, self.limit)
        share = availability(history, self.workload, lasting=self.lasting)
        cause = f" after {gap.fault.fault} on {', '.join(gap.fault.targets)}" if gap.fault is not None else ""
        cause = cause if gap.partition is None else f" in partition {gap.partition}{cause}"
        lasted = "" if gap.ended else ", and the cluster was still unavailable when the workload ended"
        what = "no durable commit" if self.lasting else "no successful operation"
        first, last = (f"{seconds_in(history, at_ns):.1f} s" for at_ns in (gap.start_ns, gap.end_ns))
        period = f"for {seconds_beside(gap.seconds, self.limit)} at" if first == last else f"from {first} to"
        message = f"{what} {period} {last}{cause}{lasted}"
        evidence = Evidence(
            message,
            (),
            {
                "detect_s": gap.detect_s,
                "promote_s": gap.promote_s,
                "route_s": gap.route_s,
                "availability": share,
                "ended": gap.ended,
                "from_s": round(seconds_in(history, gap.start_ns), 6),
                "until_s": round(seconds_in(history, gap.end_ns), 6),
            },
        )
        verdict = Verdict.PASS
        summary = f"{seconds_beside(gap.seconds, self.limit)} of downtime{cause}{lasted}"
        if is_too_long:
            verdict = Verdict.FAIL
        elif not cut_off.ended:
            verdict = Verdict.UNKNOWN
            at_least = f"at least {rounded_seconds(cut_off.seconds)}"
            summary += f"; the full length of the last outage is unknown ({at_least})"
        return Finding(
            self.name,
            verdict,
            summary,
            value=round(gap.seconds, 6),
            limit=self.limit,
            evidence=(evidence,),
        )
