"""Checks that a restore contains every write acknowledged before its recovery target, and none sent after it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

import numpy as np

from outlast._internal.base.units import format_lsn
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import (
    EVIDENCE_MAX,
    acks_of,
    details_of,
    found_in,
    nothing_acknowledged,
    seconds_in,
    served,
    writes_of,
)
from outlast._internal.results.history.history import History, RestoredRead
from outlast._internal.results.history.op import I64, Outcome


@dataclass(frozen=True, slots=True)
class Restorable:
    """Compares a workload's writes, whose values are unique, with the data on a server restored from backup.

    After a point-in-time recovery, the server must have every write that was acknowledged before the target
    time, and none that was sent after it. A write that was in flight at that time may be present or absent.
    After a recovery to the end of the archive, the server must have every acknowledged write.

    The anomalies are:

    - ``lost``: The write was acknowledged before the target and is missing.
    - ``later``: The write was sent after the target and is present.
    - ``failed_but_present``: The write definitely failed, but is present.
    - ``phantom``: The value is present, but no client wrote it.
    - ``duplicate``: The value is present more than once.

    A commit's timestamp is taken before its record is written, so the WAL can be slightly out of timestamp
    order. That is harmless here. Recovery stops at the first commit that is later than the target, and every
    commit after that one in the WAL was also acknowledged after the target. Source: PostgreSQL manual,
    recovery_target_time.
    """

    workload: str = "append"

    name: ClassVar[str] = "restorable"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the writes that are missing from the restored server. O(n log n) time, O(n) memory.

        The verdict is ``unknown`` if no restore was attempted or no data was read, and ``invalid`` if nothing
        was acknowledged before the recovery target.
        """
        read = history.restored
        if read is None:
            return Finding(self.name, Verdict.UNKNOWN, "no backup was restored during the run", limit=0)
        if read.trouble:
            return Finding(self.name, Verdict.FAIL, f"the backup cannot be restored: {read.trouble}", limit=0)
        if self.workload not in read.values:
            return Finding(self.name, Verdict.UNKNOWN, "no data was read from the restored server", limit=0)
        ops = history.ops
        values = np.sort(read.values[self.workload])
        acked, writes = acks_of(history, self.workload), writes_of(history, self.workload)
        later = np.zeros(len(ops), dtype=np.bool_)
        if read.before_ns is not None and read.after_ns is not None:
            acked &= ops.complete_ns <= read.before_ns
            later = writes & (ops.invoke_ns >= read.after_ns)
        acks = int(acked.sum())
        if acks == 0:
            return nothing_acknowledged(self.name, 0)
        present = found_in(values, ops.value)
        lost = np.flatnonzero(acked & ~present)
        wrong = np.flatnonzero(later & present)
        refused = np.flatnonzero(writes & ops.outcome_is(Outcome.FAIL) & present)
        counts = {
            "lost": len(lost),
            "later": len(wrong),
            "failed_but_present": len(refused),
            "phantom": int((~found_in(np.sort(ops.value[writes]), values)).sum()),
            "duplicate": int((values[1:] == values[:-1]).sum()),
        }
        evidence = [
            Evidence(_where(read), (), {"backup": read.backup, "target": read.target, "took_s": read.took_s}),
            *_evidence(history, lost, "was acknowledged {}, but is missing from the restored database"),
            *_evidence(
                history, wrong, "was sent after the recovery target, but was restored; it was acknowledged {}"
            ),
            *_evidence(history, refused, "was reported as failed {}, but was restored"),
        ]
        return Finding(
            self.name,
            Verdict.FAIL if any(counts.values()) else Verdict.PASS,
            _summary(history, read, acks, int(later.sum()), counts),
            value=len(lost),
            limit=0,
            anomalies={name: count for name, count in counts.items() if count},
            evidence=tuple(evidence[: 2 * EVIDENCE_MAX]),
            omitted=sum(counts.values()) - len(evidence[1 : 2 * EVIDENCE_MAX]),
        )


def _where(read: RestoredRead) -> str:
    return (
        f"restored {read.backup} and the WAL archive up to {read.target} in {read.took_s:.1f} s; timeline "
        f"{read.timeline} starts at {format_lsn(read.lsn)}"
    )


def _summary(history: History, read: RestoredRead, acks: int, later: int, counts: dict[str, int]) -> str:
    if read.before_ns is None:
        by, after = "", ""
    else:
        by = f" by {seconds_in(history, read.before_ns):.1f} s"
        after = f", and {counts['later']:,} of {later:,} later writes"
    there = f"found {acks - counts['lost']:,} of {acks:,} writes acknowledged{by}{after}"
    phrases = {
        "failed_but_present": "reported as failed but present",
        "phantom": "present but never written",
        "duplicate": "present more than once",
    }
    odd = [f"{counts[name]} {text}" for name, text in phrases.items() if counts[name]]
    return "; ".join([f"restored in {read.took_s:.1f} s: {there}", *odd])


def _evidence(history: History, indices: I64, what: str) -> list[Evidence]:
    evidence = []
    for index in indices[:EVIDENCE_MAX].tolist():
        details = details_of(history, index)
        evidence.append(
            Evidence(f"write {details['value']} {what.format(served(details))}", (index,), details)
        )
    return evidence
