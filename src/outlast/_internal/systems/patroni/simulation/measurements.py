"""Computes data loss, split brain and downtime of a simulated run, with the same definitions as the checkers.

The input is a list of ``Writes``, each a range of consecutive acknowledged writes. A write survives if the final
primary's WAL contains it. For a fixed number of timelines, the cost is linear in the number of ranges.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Sequence

from outlast._internal.systems.patroni.simulation.model.clients import WRITE_BYTES, Writes
from outlast._internal.systems.patroni.simulation.model.postgres import VirtualServer


def surviving(acked: Sequence[Writes], primary: VirtualServer | None) -> list[int]:
    """Return, for each batch of acknowledged writes, how many of them the final primary has.

    If there is no primary, all writes count as surviving, because a real run could not read the data back to find a
    loss.
    """
    if primary is None:
        return [writes.size for writes in acked]
    kept = {branch: min(limit, primary.inserted) for branch, limit in primary.branch.lineage()}
    return [
        max(0, min(writes.size, int(kept.get(writes.branch, 0) - writes.start_lsn) // WRITE_BYTES))
        for writes in acked
    ]


def outage_s(acked: Sequence[Writes], survivors: Sequence[int], begin: float, end: float) -> float:
    """Return the downtime in seconds: the longest time that clients waited for a write that was not later lost.

    Only clients that follow the primary count, and not those that are pinned to one node.
    """
    longest_s, asked = 0.0, begin
    for writes, count in zip(acked, survivors, strict=True):
        if count and writes.worker.node is None:
            longest_s = max(longest_s, writes.first_acked - asked)
            next_due = writes.first_sent + count / writes.worker.rate_per_s
            asked = max(asked, next_due, writes.first_acked)
    return max(longest_s, end - asked)


def two_writers_s(acked: Sequence[Writes]) -> float:
    """Return the total split brain time.

    That is the time in which a node accepted writes after a newer timeline had acknowledged one, or while
    another node accepted writes on the same timeline.
    """
    writers: dict[tuple[int, str], list[Writes]] = defaultdict(list)
    for writes in acked:
        writers[writes.branch.timeline, writes.branch.writer].append(writes)
    if len(writers) < 2:
        return 0.0
    firsts = {writer: min(writes.first_acked for writes in ranges) for writer, ranges in writers.items()}
    lasts = {writer: max(writes.last_acked for writes in ranges) for writer, ranges in writers.items()}
    spans = []
    for writer, ranges in writers.items():
        newer = min((at for other, at in firsts.items() if other[0] > writer[0]), default=math.inf)
        late = [
            writes
            for writes in ranges
            if writes.first_sent + (writes.size - 1) / writes.worker.rate_per_s > newer
        ]
        if late:
            start = max(newer, min(writes.first_sent for writes in late))
            spans.append((start, max(start + 0.001, *(writes.last_acked for writes in late))))
        spans += [
            (max(firsts[writer], firsts[other]), min(lasts[writer], lasts[other]))
            for other in writers
            if other[0] == writer[0] and other != writer
        ]
    total_s, covered = 0.0, 0.0
    for start, stop in sorted(spans):
        total_s += max(0.0, stop - max(start, covered))
        covered = max(covered, stop)
    return total_s
