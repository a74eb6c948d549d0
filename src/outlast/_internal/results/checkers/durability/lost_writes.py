"""Checks for data loss (RPO), and for rows that are present but should not be."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import ClassVar

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.units import format_lsn
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.lost_cause import CAUSES, LostCause
from outlast._internal.results.checkers.durability.writes import (
    EVIDENCE_MAX,
    acks_of,
    details_of,
    final_values,
    found_in,
    no_final_read,
    nothing_acknowledged,
    seconds_in,
    served,
    writes_of,
)
from outlast._internal.results.checkers.terms import losses_by_path
from outlast._internal.results.checkers.values import list_of
from outlast._internal.results.history.access import workload_member
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, NOT_OURS, Mask, Outcome


@dataclass(frozen=True, slots=True)
class LostWrites:
    """Compares a workload's writes, whose values are unique, with the data read at the end of the run (final read).

    The anomalies are:

    - ``lost``: The write was acknowledged and is missing. The check fails if more than ``limit`` writes are lost.
    - ``local_lost``: The write was committed only locally, with a warning, and is missing. This is reported,
      but fails the check only if ``local_limit`` is set and exceeded.
    - ``failed_but_present``: The write definitely failed, but is present.
    - ``phantom``: The value is present, but no client wrote it.
    - ``duplicate``: The value is present more often than it was attempted.

    The last three always fail the check. A value that was attempted several times must have at least one row
    for each acknowledged attempt, and at most one for each attempt that did not definitely fail. A write that
    was acknowledged after the final read began does not count as lost.

    Source: Jepsen checker.clj, set.
    """

    workload: str = "append"
    limit: int = 0
    local_limit: int | None = None

    name: ClassVar[str] = "lost_writes"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the lost writes. O(n log n) time, O(n) memory.

        The verdict is ``invalid`` if nothing was acknowledged, and ``unknown`` if there is no final read.
        """
        values = final_values(history, self.workload)
        acked = acks_of(history, self.workload)
        acks = int(acked.sum())
        if acks == 0:
            return nothing_acknowledged(self.name, self.limit)
        if values is None:
            return no_final_read(self.name, self.limit)
        ops = history.ops
        writes = writes_of(history, self.workload)
        failed_ops = ops.outcome_is(Outcome.FAIL)
        present = found_in(values, ops.value)
        lost = _lost(history, acked, values)
        local_lost = np.flatnonzero(writes & ops.outcome_is(Outcome.LOCAL) & ~present)
        # A value may be attempted several times, and each attempt that did not definitely fail may have left
        # a row.
        tried = np.sort(ops.value[writes & ~failed_ops])
        refused = np.flatnonzero(writes & failed_ops & present & ~found_in(tried, ops.value))
        phantoms = values[~found_in(np.sort(ops.value[writes]), values)]
        duplicates = _beyond(values, tried)

        counts = {
            "lost": len(lost),
            "local_lost": len(local_lost),
            "failed_but_present": len(refused),
            "phantom": len(phantoms),
            "duplicate": len(duplicates),
        }
        cause = LostCause(history, self.workload)
        evidence = [
            *_evidence(history, lost, cause, "was acknowledged {}, and is missing"),
            *_evidence(history, refused, None, "was reported as failed, but is present"),
            *_value_evidence(self.workload, phantoms, "is present, but no client wrote it"),
            *_value_evidence(self.workload, duplicates, "is present more than once"),
            *_evidence(
                history,
                local_lost,
                cause,
                "was acknowledged {}, with a warning that it was committed locally only, and is missing",
            ),
        ]
        if len(lost):
            first_s, last_s = _acked_between(history, lost)
            window = {"lost_from_s": round(first_s, 6), "lost_until_s": round(last_s, 6)}
            if ops.probes:
                window["lost_direct"] = _direct(history, lost)
            evidence[0] = replace(evidence[0], details={**evidence[0].details, **window})
        failed = (
            len(lost) > self.limit
            or (self.local_limit is not None and len(local_lost) > self.local_limit)
            or any(counts[name] for name in ("failed_but_present", "phantom", "duplicate"))
        )
        return Finding(
            self.name,
            Verdict.FAIL if failed else Verdict.PASS,
            _summary(history, lost, acks, counts, cause),
            value=len(lost),
            limit=self.limit,
            anomalies={name: count for name, count in counts.items() if count},
            evidence=tuple(evidence[: 2 * EVIDENCE_MAX]),
        )


def _counted(values: I64, wanted: I64) -> I64:
    """Return how often each wanted value occurs in ``values``, which must be sorted."""
    return np.searchsorted(values, wanted, side="right") - np.searchsorted(values, wanted, side="left")


def _lost(history: History, acked: Mask, values: I64) -> I64:
    """Return the indices of the writes that were acknowledged before the final read and are missing from it.

    If a value has fewer rows than acks, its later writes count as the lost ones.
    """
    ops, final = history.ops, history.final
    assert final is not None
    acks = np.flatnonzero(acked & ((ops.complete_ns <= final.at_ns) | (final.at_ns == 0)))
    acks = acks[np.lexsort((acks, ops.value[acks]))]
    told = ops.value[acks]
    place = np.arange(len(acks)) - np.searchsorted(told, told)  # The rank among the acks of the same value.
    return np.sort(acks[place >= _counted(values, told)])


def _beyond(values: I64, tried: I64) -> I64:
    """Return the duplicates among ``values``.

    Each attempt in ``tried`` explains one copy of a value. The first copy of a value is never a duplicate.
    """
    place = np.arange(len(values)) - np.searchsorted(values, values)
    return values[(place > 0) & (place >= _counted(tried, values))]


def _acked_between(history: History, lost: I64) -> tuple[float, float]:
    """Return when the first and last lost writes were acknowledged, in seconds since the workload started."""
    acked_ns = history.ops.complete_ns[lost]
    return seconds_in(history, int(acked_ns.min())), seconds_in(history, int(acked_ns.max()))


def _direct(history: History, lost: I64) -> int:
    """Return how many of the lost writes came from clients that connect directly to one fixed node."""
    return int(np.isin(history.ops.process[lost], history.ops.probes).sum())


def _summary(history: History, lost: I64, acks: int, counts: dict[str, int], cause: LostCause) -> str:
    if len(lost):
        first_s, last_s = _acked_between(history, lost)
        said = (
            f"{len(lost):,} of {acks:,} acknowledged writes are lost (acknowledged from {first_s:.1f} s to "
            f"{last_s:.1f} s)"
        )
        if history.ops.probes:
            said += f"; {losses_by_path(len(lost), _direct(history, lost))}"
        said += f"; cause: {cause.counted(lost.tolist())}"
    else:
        said = f"all {acks:,} acknowledged writes are present"
    phrases = {
        "local_lost": "lost after a warning that they were committed locally only",
        "failed_but_present": "reported as failed but present",
        "phantom": "present but never written",
        "duplicate": "present more than once",
    }
    return "; ".join([said, *(f"{counts[name]:,} {text}" for name, text in phrases.items() if counts[name])])


def _evidence(history: History, indices: I64, cause: LostCause | None, what: str) -> list[Evidence]:
    """Return evidence for the first ``EVIDENCE_MAX`` of these operations.

    Args:
        cause: Explains each loss. It is None if the operations are not lost writes.
        what: The end of the message. A ``{}`` in it is replaced by where and when the operation was served.
    """
    evidence = []
    for index in indices[:EVIDENCE_MAX].tolist():
        details = details_of(history, index)
        message = f"{_row(history, index, details)} {what.format(served(details))}"
        if cause is not None:
            details["cause"] = cause.of(index)
            branch = cause.branched_before(index)
            if branch is not None:
                details["branched_at"] = format_lsn(branch[1])
                message += f" (timeline {branch[0]} forked earlier, at {format_lsn(branch[1])})"
            details["where"] = cause.where(index)
            message += f": {CAUSES[str(details['cause'])]}; {details['where']}"
        evidence.append(Evidence(message, (index,), details))
    return evidence


def _row(history: History, index: int, details: dict[str, JSON]) -> str:
    """Return how messages refer to a write's row, and add the row's ID to ``details`` if the payload has one.

    If the workload provides ``row_name``, that function turns the written value into the row's name. Such a workload
    also puts the row's ID first in each write's payload.
    """
    ops = history.ops
    if (row_name := workload_member(ops.f_names[int(ops.f[index])], "row_name")) is None:
        return f"write {details['value']}"
    told = list_of(ops, index)
    name = row_name(int(ops.value[index]))
    if not told:
        return f"row {name}"
    details["row"] = int(told[0])
    return f"row {details['row']} ({name})"


def _value_evidence(workload: str, values: I64, what: str) -> list[Evidence]:
    """Return evidence for unexpected values in the final read."""
    evidence = []
    for value in values[:EVIDENCE_MAX].tolist():
        if value == NOT_OURS:
            evidence.append(Evidence(f"a row without a valid {workload} value {what}", (), {"value": None}))
        else:
            name = (workload_member(workload, "row_name") or str)(value)
            evidence.append(Evidence(f"{name} {what}", (), {"value": value}))
    return evidence
