"""Checks two session guarantees that a client may rely on even on replicas: monotonic reads and read-your-writes.

The values of a key are versions, so each write of a key must have a greater integer than the writes before
it. A session is one process. The checker walks each session's operations on each key in order, and remembers
the newest version that it has read and written. The cost is O(n log n).

Source: Terry et al., "Session Guarantees for Weakly Consistent Replicated Data" (PDIS 1994).
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from outlast._internal.base.errors import HistoryError
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.values import any_of, nothing_to_judge, place_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, NONE, Ops, Outcome


@dataclass(frozen=True, slots=True)
class SessionGuarantees:
    """Checks that no session reads an older version of a key than one that it has already read or written."""

    @property
    def name(self) -> str:
        return "session_guarantees"

    def check(self, history: History, deadline: int) -> Finding:
        """Check the ``read`` and ``write`` operations, ignoring the deadline. O(n log n).

        Raises:
            HistoryError: A version is not an integer.
        """
        ops = history.ops
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        told = ops.outcome_is(Outcome.OK) & any_of(ops, ("read", "write"))
        chosen = np.flatnonzero(told)
        chosen = chosen[np.lexsort((ops.invoke_pos[chosen], ops.key[chosen], ops.process[chosen]))]
        _refuse_other_versions(ops, chosen)
        newest: dict[str, tuple[int, int]] = {}
        session: tuple[int, int] | None = None
        cases: dict[str, list[Evidence]] = {"non-monotonic-read": [], "missed-own-write": []}
        counts = dict.fromkeys(cases, 0)
        is_read = ops.f_is("read")
        for index in chosen.tolist():
            here = (int(ops.process[index]), int(ops.key[index]))
            if here != session:
                session, newest = here, {}
            # A read that found no value gives NONE, which is less than every version.
            version = int(ops.value[index])
            kind = "non-monotonic-read" if is_read[index] else "missed-own-write"
            if is_read[index]:
                for name, (known, by) in newest.items():
                    if version < known:
                        counts[name] += 1
                        cases[name].append(_case(history, name, index, by))
            if version >= newest.get(kind, (NONE, 0))[0]:
                newest[kind] = (version, index)
        anomalies = {name: count for name, count in counts.items() if count}
        evidence = tuple(each for members in cases.values() for each in members[:4])
        listed = ", ".join(f"{count} {name}" for name, count in anomalies.items())
        return Finding(
            self.name,
            Verdict.FAIL if anomalies else Verdict.PASS,
            f"{listed}: {evidence[0].message}"
            if anomalies
            else f"all {len(chosen):,} operations satisfy the session guarantees",
            value=sum(anomalies.values()),
            limit=0,
            anomalies=anomalies,
            evidence=evidence,
        )


def _refuse_other_versions(ops: Ops, chosen: I64) -> None:
    """Raise HistoryError if a version is not an integer, because it then cannot be ordered."""
    texts = ops.payload
    if not texts:
        return
    for index in chosen.tolist():
        text = texts[index]
        if text is not None:
            raise HistoryError(
                f"op {index} has the value {text[:60]}, but versions must be integers that increase with each write"
            )


def _case(history: History, name: str, read: int, before: int) -> Evidence:
    ops = history.ops
    did = "read" if name == "non-monotonic-read" else "written"
    place = place_of(ops, read)
    shown = "nothing" if int(ops.value[read]) == NONE else str(int(ops.value[read]))
    return Evidence(
        f"process {ops.process_name(read)} had {did} {int(ops.value[before])} and then read {shown}"
        + (f" at {place}" if place else ""),
        ops=(before, read),
    )
