"""Split brain: two nodes that both acknowledge writes."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import ClassVar, Final

import numpy as np

from outlast.checkers.base import Evidence, Finding, Verdict
from outlast.checkers.durability.writes import (
    EVIDENCE_MAX,
    acks_of,
    details_of,
    nothing_acknowledged,
    served,
    writes_of,
)
from outlast.history.history import History
from outlast.history.op import I64, Mask, Outcome
from outlast.history.wording import plural, rounded_seconds
from outlast.units import NS_PER_S

_PAUSE_NS: Final = 2 * NS_PER_S
"""A node whose acknowledgements are no further apart counts as accepting writes in between."""
_CONCURRENT: Final = "concurrent"
"""The detail that records whether the writes of two nodes overlapped in time. Runs of older releases lack it."""


@dataclass(frozen=True, slots=True)
class SplitBrain:
    """Looks for writes that a node on an older timeline acknowledged when a newer one already did.

    Anomalies: ``two_writers``, acks on an older timeline of ops invoked after an ack had completed on a newer
    one (strictly after: an op that was open meanwhile may have been done before); ``same_timeline``,
    timelines on which more than one node acknowledged: a copy was opened for writing without a promotion;
    ``between``, acks that name no timeline, by a node between two acks of another on one timeline: whatever their
    own timeline was, one of the two nodes was the second writer.

    A commit that its client was told of with the warning that it is local only is an ack here: the node took a write.
    """

    workload: str = "append"
    limit: float = 0.0

    name: ClassVar[str] = "split_brain"

    def check(self, history: History, deadline: int) -> Finding:
        """Return two_writers_s as value: for each older timeline and node the time from the first such op's
        invocation to the last one's ack, and for each timeline the time in which several nodes acknowledged
        on it; what overlaps is counted once.

        O(n · timelines) time, O(n) memory. INVALID when nothing was acknowledged, UNKNOWN when an ack names no
        timeline and nothing else shows two writers.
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
        # A write takes no time at all where a clock is coarse: one too many is one too many.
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
        kind = {_CONCURRENT: bool(overlaps or between) or _is_concurrent(history, acks, late)}
        evidence[:1] = [replace(first, details={**first.details, **kind}) for first in evidence[:1]]
        summary = _summary(_split_brain_clause(anomalies, kind), len(late), value, len(shared), len(between))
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
    """A node that went on acknowledging on an old timeline: from its first late invocation to its last late ack."""

    node: str
    timeline: int
    start_ns: int
    end_ns: int
    ops: tuple[int, ...]


def two_writers(history: History, workload: str = "append") -> tuple[TwoWriters, ...]:
    """Return the spans in which an older timeline acknowledged beside a newer one. O(n · timelines)."""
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
    """Return the mask of writes that a node told its client it had committed, with or without a warning."""
    return acks_of(history, workload) | (writes_of(history, workload) & history.ops.outcome_is(Outcome.LOCAL))


def _between(history: History, acks: I64, unnamed: I64) -> list[tuple[str, tuple[int, ...]]]:
    """Return the acks without a timeline that lie strictly between two acks of another node on one timeline.

    On that timeline it would be shared; on an older one the ack came late, on a newer one the other node's did.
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
    """Whether a newer timeline acknowledged writes between the late ones, or shortly before and after them."""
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
    """Return the acks on older timelines that came too late, and for each the newer ack that was first."""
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
    """Return the time of each (timeline, node) from its first late invocation to its last late ack."""
    ops = history.ops
    writer = ops.timeline[late].astype(np.int64) << 16 | (ops.node[late].astype(np.int64) & 0xFFFF)
    spans = []
    for code in np.unique(writer):
        mine = late[writer == code]
        spans.append((int(ops.invoke_ns[mine].min()), int(ops.complete_ns[mine].max())))
    return spans


def _overlaps(history: History, acks: I64) -> list[tuple[int, int]]:
    """Return the times in which two nodes acknowledged on one timeline, a node from its first op to its last ack."""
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
    """Return the time that sorted spans cover together."""
    total, until = 0, 0
    for start, end in spans:
        total += max(0, end - max(start, until))
        until = max(until, end)
    return total


def _shared_timelines(history: History, acks: I64) -> list[tuple[str, tuple[int, ...]]]:
    """Return for each timeline with several acknowledging nodes a sentence and one op of each node."""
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


def _split_brain_clause(anomalies: Collection[str], details: Mapping[str, object]) -> str:
    """Return what happened, from a finding's anomalies and the details of its first evidence."""
    if details.get(_CONCURRENT):
        return "two nodes accepted writes"
    if "two_writers" in anomalies:
        return "a replaced primary accepted writes on an old timeline"
    if "same_timeline" in anomalies:
        return "two nodes accepted writes on the same timeline"
    return "two nodes accepted writes"
