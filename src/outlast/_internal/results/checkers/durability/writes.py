"""Helpers for the checkers of write workloads: which writes were acknowledged, and which of them survived.

The "final read" is the data that Outlast reads back from the cluster at the end of a run.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.units import NS_PER_S, format_lsn
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.history.access import without_probes, workload_member
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, NONE, Mask, Outcome

EVIDENCE_MAX: Final = 20
"""The maximum number of cases of one kind in a finding's evidence. The anomaly counts include all cases."""


def writes_of(history: History, workload: str) -> Mask:
    """Return the mask of ops that write a value of the workload."""
    return history.ops.f_is(workload) & np.not_equal(history.ops.value, NONE)


def acks_of(history: History, workload: str) -> Mask:
    """Return the mask of the workload's acknowledged writes."""
    return writes_of(history, workload) & history.ops.outcome_is(Outcome.OK)


def requests_of(history: History, workload: str) -> Mask:
    """Return the mask of the workload's writes, without those of Outlast's own probes."""
    return without_probes(history.ops, writes_of(history, workload))


def durable_acks_of(history: History, workload: str, *, lasting: bool = True) -> Mask:
    """Return the mask of the workload's acknowledged writes that survived, without those of Outlast's own probes.

    A write survived if the final read, at the end of the run, found its value. All acknowledged writes count as
    surviving if ``lasting`` is False or there is no final read.
    """
    acks = requests_of(history, workload) & history.ops.outcome_is(Outcome.OK)
    values = final_values(history, workload) if lasting else None
    return acks if values is None else acks & found_in(values, history.ops.value)


def final_values(history: History, workload: str) -> I64 | None:
    """Return a workload's sorted values from the final read, or None if the workload was not read back."""
    if history.final is None or workload not in history.final.values:
        return None
    values = history.final.values[workload]
    return values if bool((values[1:] >= values[:-1]).all()) else np.sort(values)


def found_in(values: I64, wanted: I64) -> Mask:
    """Return the mask of the wanted values that occur in ``values``, which must be sorted. O(n log m)."""
    if not len(values):
        return np.zeros(len(wanted), dtype=np.bool_)
    place = np.minimum(np.searchsorted(values, wanted), len(values) - 1)
    return np.equal(values[place], wanted)


def missing_writes(history: History) -> Iterator[tuple[str, Mask]]:
    """Yield each workload's name with the mask of its writes that the final read did not find.

    The mask includes failed and indeterminate writes as well as acknowledged ones. If a workload reads back something
    other than the values that it wrote, its ``lost_ops`` method supplies the mask.
    """
    if history.final is None:
        return
    for workload in history.final.values:
        values = final_values(history, workload)
        if lost_ops := workload_member(workload, "lost_ops"):
            yield workload, lost_ops(history)
        elif values is not None and workload in history.ops.f_names:
            yield workload, writes_of(history, workload) & ~found_in(values, history.ops.value)


def nothing_acknowledged(name: str, limit: JSON = None) -> Finding:
    """Return the ``invalid`` finding for a history in which nothing was acknowledged."""
    return Finding(name, Verdict.INVALID, "nothing was acknowledged, so the run proves nothing", limit=limit)


def no_final_read(name: str, limit: JSON = None) -> Finding:
    """Return the ``unknown`` finding for a history that has no final read to show which writes survived."""
    summary = "the data could not be read back after the run"
    return Finding(name, Verdict.UNKNOWN, summary, limit=limit, obstacle="no-final-read")


def seconds_in(history: History, at_ns: int) -> float:
    """Convert a monotonic time to seconds since the workload started."""
    start_ns = history.start_ns or (int(history.ops.invoke_ns[0]) if len(history.ops) else 0)
    return (at_ns - start_ns) / NS_PER_S


def details_of(history: History, index: int) -> dict[str, JSON]:
    """Return the evidence details of an operation: its value and client, and where and when it was served.

    ``timeline`` and ``lsn`` are None if the client recorded no timeline. An append to a log has an ``offset``
    instead.
    """
    ops = history.ops
    timeline, place = int(ops.timeline[index]), int(ops.lsn[index])
    offset: dict[str, JSON] = {} if timeline > 0 or not place else {"offset": place}
    return {
        "value": int(ops.value[index]),
        "process": int(ops.process[index]),
        "node": ops.node_name(index),
        "timeline": timeline if timeline > 0 else None,
        "lsn": format_lsn(place) if timeline > 0 else None,
        **offset,
        "at_s": round(seconds_in(history, int(ops.complete_ns[index])), 6),
    }


def served(details: dict[str, JSON]) -> str:
    """Describe where and when an operation was served.

    Examples are ``by n1 on timeline 1 at 0/3000148, 5.100 s into the run`` and ``by n1 at offset 7, …``.
    """
    place = (
        f" on timeline {details['timeline']} at {details['lsn']}" if details["timeline"] is not None else ""
    )
    if "offset" in details:
        place = f" at offset {details['offset']}"
    return f"by {details['node'] or 'an unknown node'}{place}, {details['at_s']:.3f} s into the run"
