"""Finds stale reads in the ``set`` workload, the nodes that served them, and how old their data was.

A read is stale if it misses a write that was acknowledged before the read began. Its age is the time from the
acknowledgement of the oldest such write to the start of the read. Missing a write that was lost does not make
a read stale.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.clock import now_ns
from outlast._internal.base.documents import JSON
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import plural, rounded_seconds
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import (
    acks_of,
    final_values,
    found_in,
    nothing_acknowledged,
    seconds_in,
)
from outlast._internal.results.checkers.values import list_of
from outlast._internal.results.history.access import without_probes
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Mask, Outcome

ADD: Final = "add"
WITHOUT_FAILOVER: Final = "without_failover"
"""A key in ``Evidence.details``. Its value is True if only one node was ever seen as the primary during the run."""


@dataclass(frozen=True, slots=True)
class NodeStaleness:
    """The stale reads of one node.

    Attributes:
        reads: The number of stale reads.
        age_s: The age of the stalest read: the time from the acknowledgement of the oldest write that it missed to
            the start of the read.
        oldest: The index of the read with that age.
    """

    node: str
    reads: int
    age_s: float
    oldest: int

    def __str__(self) -> str:
        reads = plural(self.reads, "stale read")
        return f"{self.node} served {reads}, up to {rounded_seconds(self.age_s)} old"


def staleness(history: History, deadline: int) -> list[NodeStaleness] | None:
    """Return the nodes that served stale reads to the application, stalest first. O(reads · elements).

    The result is None if the deadline, in monotonic nanoseconds, passes first.
    """
    ops = history.ops
    added = acks_of(history, ADD)
    if (kept := final_values(history, ADD)) is not None:
        added &= found_in(kept, ops.value)
    adds = np.flatnonzero(added)
    adds = adds[np.argsort(ops.complete_ns[adds])]
    elements, acked_ns = ops.value[adds], ops.complete_ns[adds]
    by_node: dict[str, list[tuple[float, int]]] = {}
    answered = without_probes(ops, ops.f_is("read")) & ops.outcome_is(Outcome.OK)
    for read in np.flatnonzero(answered).tolist():
        if now_ns() > deadline:
            return None
        due = elements[: np.searchsorted(acked_ns, ops.invoke_ns[read])]
        missed = np.flatnonzero(~found_in(np.sort(np.array(list_of(ops, read), dtype=np.int64)), due))
        if len(missed):
            age_s = int(ops.invoke_ns[read] - acked_ns[missed[0]]) / NS_PER_S
            by_node.setdefault(ops.node_name(read) or "an unknown node", []).append((age_s, read))
    found = (NodeStaleness(node, len(ages), *max(ages)) for node, ages in by_node.items())
    return sorted(found, key=lambda node: -node.age_s)


def staleness_evidence(history: History, nodes: list[NodeStaleness]) -> tuple[Evidence, ...]:
    """Return one piece of evidence for each node, with the period whose writes its stalest read missed."""
    pieces = []
    primaries = {
        seen.node for seen in history.observations if (seen.source, seen.role) == ("node", "primary")
    }
    for node in nodes:
        at_s = seconds_in(history, int(history.ops.invoke_ns[node.oldest]))
        details: dict[str, JSON] = {"node": node.node, "reads": node.reads, "age_s": round(node.age_s, 6)}
        details |= {"from_s": round(at_s - node.age_s, 6), "until_s": round(at_s, 6)}
        details[WITHOUT_FAILOVER] = len(primaries) == 1
        pieces.append(Evidence(f"{node}, at {at_s:.1f} s", (node.oldest,), details))
    return tuple(pieces)


def _missed_the_standbys(history: History, reads: Mask) -> bool:
    """Return whether the cluster had standbys, but every read appears to have been served by a primary."""
    samples = sorted(
        (seen for seen in history.observations if seen.source == "node" and seen.role),
        key=lambda seen: seen.at_ns,
    )
    if all(seen.role == "primary" for seen in samples):
        return False
    ops = history.ops
    for code in np.unique(ops.node[reads]).tolist():
        own = [seen for seen in samples if code >= 0 and seen.node == ops.node_names[code]]
        if not own:
            return False
        # A node's role can change between two samples. So a read counts as served by a standby only if the node was a
        # standby in both the sample before the read and the sample after it.
        moments_ns = ops.complete_ns[reads & (ops.node == code)]
        for place in np.unique(np.searchsorted([seen.at_ns for seen in own], moments_ns)).tolist():
            if all(seen.role != "primary" for seen in own[max(0, place - 1) : place + 1]):
                return False
    return True


@dataclass(frozen=True, slots=True)
class StaleReads:
    """Checks the age of the stalest read against a limit in seconds."""

    limit: float

    name: ClassVar[str] = "stale_reads"

    def check(self, history: History, deadline: int) -> Finding:
        """Report how far out of date the stalest read was, in seconds.

        The verdict is ``invalid`` unless both a write and a read were acknowledged. It is also ``invalid``,
        instead of ``pass``, if the cluster has standbys and none of them served a read.
        """
        ops = history.ops
        answered = without_probes(ops, ops.f_is("read")) & ops.outcome_is(Outcome.OK)
        reads = int(answered.sum())
        if not reads or not acks_of(history, ADD).any():
            return nothing_acknowledged(self.name, self.limit)
        nodes = staleness(history, deadline)
        if nodes is None:
            return Finding(self.name, Verdict.UNKNOWN, "the check timed out", limit=self.limit)
        age_s = nodes[0].age_s if nodes else 0.0
        if age_s <= self.limit and _missed_the_standbys(history, answered):
            summary = (
                f"none of {plural(reads, 'read')} reached a standby, so they prove nothing about stale reads; set "
                "workload.set.readers, or use a route that balances reads"
            )
            return Finding(self.name, Verdict.INVALID, summary, limit=self.limit)
        return Finding(
            self.name,
            Verdict.FAIL if age_s > self.limit else Verdict.PASS,
            "; ".join(map(str, nodes)) or f"none of {reads:,} reads was stale",
            value=round(age_s, 6),
            limit=self.limit,
            evidence=staleness_evidence(history, nodes),
        )
