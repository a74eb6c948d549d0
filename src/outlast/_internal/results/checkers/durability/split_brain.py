"""Checks for split brain, in which two nodes both acknowledge writes."""

from __future__ import annotations

import itertools
from dataclasses import dataclass, replace
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import plural, rounded_seconds
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import (
    EVIDENCE_MAX,
    acks_of,
    details_of,
    nothing_acknowledged,
    served,
    writes_of,
)
from outlast._internal.results.checkers.terms import CONCURRENT, split_brain_clause
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, Mask, Outcome

_PAUSE_NS: Final = 2 * NS_PER_S
"""The longest gap between a node's acknowledgements for which the node still counts as accepting writes."""


@dataclass(frozen=True, slots=True)
class SplitBrain:
    """Detects writes that were acknowledged by a replaced primary, or by two nodes on the same timeline.

    The anomalies are:

    - ``two_writers``: A late ack, which is a write that was acknowledged on an older timeline although it was
      sent after a newer timeline had acknowledged a write. A write that was already in flight does not count,
      because it may have committed first.
    - ``same_timeline``: More than one node acknowledged writes on the same timeline, for example because two
      promotions chose the same number, or a copy was opened for writing without a promotion.
    - ``between``: An ack has no timeline, and lies between two acks from another node on a single timeline.
      Whichever timeline it was on, one of the two nodes was a second writer.

    A commit that came with the warning that it is only local counts as an ack here, because the node accepted
    the write.
    """

    workload: str = "append"
    limit: float = 0.0

    name: ClassVar[str] = "split_brain"

    def check(self, history: History, deadline: int) -> Finding:
        """Report the duration of the split brain, ``two_writers_s``. O(n · timelines) time, O(n) memory.

        The duration is the length of the union of two kinds of period. For each node and older timeline, one
        period runs from the invocation of its first late write to its last late ack (see the class docstring for
        "late"). The second kind are the periods in which several nodes acknowledged writes on one timeline.

        The verdict is ``invalid`` if nothing was acknowledged. It is ``unknown`` if an ack has no timeline
        and nothing else fails the check.
        """
        ops = history.ops
        if not acks_of(history, self.workload).any():
            return nothing_acknowledged(self.name, self.limit)
        taken = _taken(history, self.workload)
        acks = np.flatnonzero(taken & (ops.timeline > 0))
        unnamed = np.flatnonzero(acks_of(history, self.workload) & (ops.timeline <= 0))
        if not len(acks):
            return Finding(
                self.name,
                Verdict.UNKNOWN,
                "cannot detect split brain, because no acknowledged write reports its timeline",
                limit=self.limit,
            )
        late, newer = _late_acks(history, acks)
        shared = _shared_timelines(history, acks)
        overlaps = _overlaps(history, acks)
        spans = sorted([*_spans(history, late), *overlaps])
        value = _covered_ns(spans) / NS_PER_S
        between = _between(history, acks, unnamed)
        counts = {"two_writers": len(late), "same_timeline": len(shared), "between": len(between)}
        # With a coarse clock, a late write can appear to take no time, and ``value`` is then 0. A limit of 0 must still
        # fail, so the late acks are tested too.
        failed = value > self.limit or shared or between or (len(late) and not self.limit)
        evidence = [Evidence(message, ops_) for message, ops_ in (*shared, *between[:EVIDENCE_MAX])]
        for index, other in zip(late[:EVIDENCE_MAX].tolist(), newer[:EVIDENCE_MAX].tolist(), strict=True):
            details = details_of(history, index)
            message = (
                f"write {details['value']} was acknowledged {served(details)}, although it was sent after timeline "
                f"{int(ops.timeline[other])} had acknowledged write {int(ops.value[other])}"
            )
            evidence.append(Evidence(message, (index, other), details))
        anomalies = {name: count for name, count in counts.items() if count}
        kind = {CONCURRENT: bool(overlaps or between) or _is_concurrent(history, acks, late)}
        evidence[:1] = [replace(first, details={**first.details, **kind}) for first in evidence[:1]]
        summary = _summary(split_brain_clause(anomalies, kind), len(late), value, len(shared), len(between))
        if len(unnamed) and not failed:
            summary += f"; {plural(len(unnamed), 'write')} reported no timeline and could not be checked"
        return Finding(
            self.name,
            Verdict.FAIL if failed else Verdict.UNKNOWN if len(unnamed) else Verdict.PASS,
            summary,
            value=round(value, 6),
            limit=self.limit,
            anomalies=anomalies,
            evidence=tuple(evidence[: 2 * EVIDENCE_MAX]),
        )


@dataclass(frozen=True, slots=True)
class TwoWriters:
    """A period in which a node kept acknowledging writes on an old timeline.

    The period covers the node's *late* writes, which were sent after a newer timeline had acknowledged a write.
    It runs from the invocation of the first late write to the ack of the last.
    """

    node: str
    timeline: int
    start_ns: int
    end_ns: int
    ops: tuple[int, ...]


def two_writers(history: History, workload: str = "append") -> tuple[TwoWriters, ...]:
    """Return the periods in which an older timeline acknowledged writes after a newer one had. O(n · timelines)."""
    ops = history.ops
    acks = np.flatnonzero(_taken(history, workload) & (ops.timeline > 0))
    if not len(acks):
        return ()
    late, _ = _late_acks(history, acks)
    spans = []
    for node, timeline in sorted(
        {(int(ops.node[index]), int(ops.timeline[index])) for index in late.tolist()}
    ):
        mine = late[(ops.node[late] == node) & (ops.timeline[late] == timeline)]
        start_ns, end_ns = int(ops.invoke_ns[mine].min()), int(ops.complete_ns[mine].max())
        name = ops.node_name(int(mine[0])) or ""
        spans.append(TwoWriters(name, timeline, start_ns, end_ns, tuple(mine.tolist())))
    return tuple(spans)


def _taken(history: History, workload: str) -> Mask:
    """Return the mask of the writes that a node reported as committed, with or without a warning."""
    return acks_of(history, workload) | (writes_of(history, workload) & history.ops.outcome_is(Outcome.LOCAL))


def _between(history: History, acks: I64, unnamed: I64) -> list[tuple[str, tuple[int, ...]]]:
    """Describe the acks without a timeline that lie strictly between two acks from another node on one timeline.

    Such an ack always shows split brain. If it was on the same timeline, two nodes shared that timeline. If
    it was on an older one, it was late. If it was on a newer one, the other node's second ack was late.
    """
    ops = history.ops
    unnamed = unnamed[ops.node[unnamed] >= 0]
    found: dict[int, tuple[str, tuple[int, ...]]] = {}
    known = acks[ops.node[acks] >= 0]
    for number, code in sorted(set(zip(ops.timeline[known].tolist(), ops.node[known].tolist(), strict=True))):
        mine = known[(ops.timeline[known] == number) & (ops.node[known] == code)]
        first = int(mine[np.argmin(ops.complete_ns[mine])])
        last = int(mine[np.argmax(ops.invoke_ns[mine])])
        inside = (ops.invoke_ns[unnamed] > ops.complete_ns[first]) & (
            ops.complete_ns[unnamed] < ops.invoke_ns[last]
        )
        for index in unnamed[inside & (ops.node[unnamed] != code)].tolist():
            message = (
                f"{ops.node_name(index)} acknowledged write {int(ops.value[index])} between writes "
                f"{int(ops.value[first])} and {int(ops.value[last])}, which {ops.node_names[code]} acknowledged on "
                f"timeline {number}"
            )
            found.setdefault(index, (message, (index, first, last)))
    return list(found.values())


def _is_concurrent(history: History, acks: I64, late: I64) -> bool:
    """Return whether the old and the new primary were accepting writes at the same time.

    That is so if another node acknowledged a write on a newer timeline between two of the ``late`` writes, or
    both shortly before and shortly after one of them.
    """
    ops = history.ops
    for number in np.unique(ops.timeline[late]).tolist():
        mine = late[ops.timeline[late] == number]
        is_same_node = np.isin(ops.node[acks], ops.node[mine]) & (ops.node[acks] >= 0)
        newer_ns = np.sort(ops.complete_ns[acks[(ops.timeline[acks] > number) & ~is_same_node]])
        places = np.searchsorted(newer_ns, ops.invoke_ns[mine])
        inner = places[(places > 0) & (places < len(newer_ns))]
        if places.min() < places.max() or (newer_ns[inner] - newer_ns[inner - 1] <= _PAUSE_NS).any():
            return True
    return False


def _summary(what: str, late: int, value: float, shared: int, between: int) -> str:
    parts = []
    if value:
        parts.append(f"{what} for {rounded_seconds(value)}")
    if late:
        parts.append(
            f"{plural(late, 'write was', 'writes were')} acknowledged on an old timeline after a newer one had "
            "started"
        )
    if shared:
        parts.append(f"{plural(shared, 'timeline was', 'timelines were')} written by more than one node")
    if between:
        parts.append(
            f"one node acknowledged {plural(between, 'write')} while another was also accepting writes"
        )
    return "; ".join(parts) or "only one node accepted writes at a time"


def _late_acks(history: History, acks: I64) -> tuple[I64, I64]:
    """Return the indices of the late acks and, for each, the index of the first ack on any newer timeline.

    An ack is late if its write was sent after a newer timeline had acknowledged a write.
    """
    ops = history.ops
    timeline = ops.timeline[acks]
    late: list[I64] = []
    newer: list[I64] = []
    first = -1
    for number in np.unique(timeline)[::-1].tolist():
        mine = acks[timeline == number]
        if first >= 0:
            after = mine[ops.invoke_ns[mine] > ops.complete_ns[first]]
            late.append(after)
            newer.append(np.full(len(after), first, dtype=np.int64))
        earliest = int(mine[np.argmin(ops.complete_ns[mine])])
        if first < 0 or ops.complete_ns[earliest] < ops.complete_ns[first]:
            first = earliest
    if not late:
        return np.empty(0, dtype=np.int64), np.empty(0, dtype=np.int64)
    return np.concatenate(late[::-1]), np.concatenate(newer[::-1])


def _spans(history: History, late: I64) -> list[tuple[int, int]]:
    """Return, for each (timeline, node), the period from its first late invocation to its last late ack."""
    ops = history.ops
    writer = ops.timeline[late].astype(np.int64) << 16 | (ops.node[late].astype(np.int64) & 0xFFFF)
    spans = []
    for code in np.unique(writer):
        mine = late[writer == code]
        spans.append((int(ops.invoke_ns[mine].min()), int(ops.complete_ns[mine].max())))
    return spans


def _overlaps(history: History, acks: I64) -> list[tuple[int, int]]:
    """Return the periods in which two nodes were both acknowledging writes on the same timeline.

    A node counts as active from the invocation of its first acknowledged write to its last ack.
    """
    ops = history.ops
    known = acks[ops.node[acks] >= 0]
    overlaps = []
    for number in np.unique(ops.timeline[known]).tolist():
        mine = known[ops.timeline[known] == number]
        nodes = [mine[ops.node[mine] == code] for code in np.unique(ops.node[mine]).tolist()]
        spans = [(int(ops.invoke_ns[node].min()), int(ops.complete_ns[node].max())) for node in nodes]
        for span, other in itertools.combinations(spans, 2):
            start, end = max(span[0], other[0]), min(span[1], other[1])
            if start < end:
                overlaps.append((start, end))
    return overlaps


def _covered_ns(spans: list[tuple[int, int]]) -> int:
    """Return the length of the union of the spans, which must be sorted."""
    total, until = 0, 0
    for start, end in spans:
        total += max(0, end - max(start, until))
        until = max(until, end)
    return total


def _shared_timelines(history: History, acks: I64) -> list[tuple[str, tuple[int, ...]]]:
    """Return, for each timeline on which several nodes acknowledged writes, a message and one operation per node."""
    ops = history.ops
    shared = []
    known = acks[ops.node[acks] >= 0]
    for number in np.unique(ops.timeline[known]).tolist():
        mine = known[ops.timeline[known] == number]
        nodes, first = np.unique(ops.node[mine], return_index=True)
        if len(nodes) > 1:
            names = " and ".join(ops.node_names[code] for code in nodes.tolist())
            indices = tuple(mine[first].tolist())
            values = ", ".join(str(int(ops.value[index])) for index in indices)
            shared.append((f"{names} both acknowledged writes on timeline {number}: {values}", indices))
    return shared
