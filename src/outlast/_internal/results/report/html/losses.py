"""Groups a run's lost writes by the node that acknowledged them, their PostgreSQL timeline, and the cause."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.units import format_lsn
from outlast._internal.results.checkers.durability.lost_cause import CAUSES, LostCause
from outlast._internal.results.checkers.durability.writes import details_of, missing_writes, seconds_in
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, NEVER, Outcome


@dataclass(frozen=True, slots=True)
class LossGroup:
    """A group of lost writes of one workload that have the same node, timeline and cause.

    Attributes:
        node: The node that acknowledged the writes, or "" if that is unknown.
        ops: The writes' indexes in the history, in the order in which they were acknowledged.
        first_s: When the first write was acknowledged.
        last_s: When the last write was acknowledged.
        branched_at: The LSN at which the surviving timeline branched off from the writes' timeline, or "" if
            that is unknown.
        why: A clause that explains the cause.
        where: A clause that states which nodes, if any, still have the data of the first write.
        local: Whether the server warned that the writes were committed only locally.
    """

    workload: str
    node: str
    timeline: int
    ops: tuple[int, ...]
    first_s: float
    last_s: float
    first_lsn: str
    last_lsn: str
    branched_at: str
    cause: str
    why: str
    where: str
    local: bool
    of_acked: int
    """The number of OK operations of all workloads on ``node`` and ``timeline``, from the first lost write onwards."""

    @property
    def on_timeline(self) -> str:
        """A phrase such as `` on timeline 2``, or "" if the clients did not record a timeline."""
        return f" on timeline {self.timeline}" if self.timeline > 0 else ""


def loss_groups(history: History) -> tuple[LossGroup, ...]:
    """Group the committed writes that ``missing_writes`` finds, the largest group first. O(n log n)."""
    groups: list[LossGroup] = []
    for workload, gone in missing_writes(history):
        cause = LostCause(history, workload)
        for outcome in (Outcome.OK, Outcome.LOCAL):
            lost = np.flatnonzero(gone & history.ops.outcome_is(outcome))
            groups += _groups(history, workload, lost, cause, local=outcome == Outcome.LOCAL)
    return tuple(sorted(groups, key=lambda group: -len(group.ops)))


def _groups(history: History, workload: str, lost: I64, cause: LostCause, *, local: bool) -> list[LossGroup]:
    ops = history.ops
    by_story: dict[tuple[int, int, str], list[int]] = {}
    for index in lost[np.argsort(ops.complete_ns[lost], kind="stable")].tolist():
        by_story.setdefault((int(ops.node[index]), int(ops.timeline[index]), cause.of(index)), []).append(
            index
        )
    groups = []
    for (node, timeline, why), indices in by_story.items():
        first, last = indices[0], indices[-1]
        branched = next((at for index in indices if (at := cause.branched_before(index)) is not None), None)
        done = ops.complete_ns != NEVER
        mine = (ops.node == node) & (ops.timeline == timeline) & ops.outcome_is(Outcome.OK) & done
        groups.append(
            LossGroup(
                workload=workload,
                node=ops.node_name(first) or "",
                timeline=timeline,
                ops=tuple(indices),
                first_s=seconds_in(history, int(ops.complete_ns[first])),
                last_s=seconds_in(history, int(ops.complete_ns[last])),
                first_lsn=format_lsn(min(int(ops.lsn[index]) for index in indices)),
                last_lsn=format_lsn(max(int(ops.lsn[index]) for index in indices)),
                branched_at="" if branched is None else format_lsn(branched[1]),
                cause=why,
                why=CAUSES[why],
                where=cause.where(first),
                local=local,
                of_acked=int((mine & (ops.complete_ns >= ops.complete_ns[first])).sum()),
            )
        )
    return groups


def loss_rows(history: History, group: LossGroup, most: int) -> list[dict[str, JSON]]:
    """Return table rows for the first ``most`` writes of a group, each with its value, client, LSN and time."""
    return [{"op": index, **details_of(history, index)} for index in group.ops[:most]]
