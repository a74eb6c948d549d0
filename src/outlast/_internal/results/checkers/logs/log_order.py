"""Checks that each message in a log is at its acknowledged offset, and that the order agrees with real time."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import (
    EVIDENCE_MAX,
    acks_of,
    no_final_read,
    nothing_acknowledged,
    seconds_in,
)
from outlast._internal.results.history.history import FinalRead, History
from outlast._internal.results.history.op import I64, NEVER

_OFFSETS: Final = "/offsets"


@dataclass(frozen=True, slots=True)
class LogOrder:
    """Compares the acknowledged appends with the final read of each partition, in log order.

    The anomalies are:

    - ``moved``: A message is at a different offset from the one that was acknowledged.
    - ``reordered``: A message A precedes a message B in the log, although B was acknowledged before A was sent.

    Lost messages are reported by ``lost_writes``. Source: the checks in jepsen.tests.kafka
    (inconsistent-offsets, nonmonotonic).
    """

    workload: str = "log"

    name: ClassVar[str] = "log_order"

    def check(self, history: History, deadline: int) -> Finding:
        """Check each partition. O(n log n).

        The verdict is ``invalid`` if nothing was acknowledged, and ``unknown`` if there is no final read.
        """
        ops = history.ops
        acked = np.flatnonzero(acks_of(history, self.workload))
        if not len(acked):
            return nothing_acknowledged(self.name)
        final = history.final
        if final is None or self.workload not in final.values:
            return no_final_read(self.name)
        place = {int(value): index for index, value in zip(acked.tolist(), ops.value[acked], strict=True)}
        moved: list[Evidence] = []
        reordered: list[Evidence] = []
        counts = {"moved": 0, "reordered": 0}
        partitions = partitions_in(final, self.workload)
        for number, (values, offsets) in partitions.items():
            index = np.array([place.get(value, -1) for value in values.tolist()], dtype=np.int64)
            known, at = index[index >= 0], offsets[index >= 0]
            told = ops.lsn[known]
            wrong = np.flatnonzero(told != at)
            counts["moved"] += len(wrong)
            for place_at in wrong[: EVIDENCE_MAX - len(moved)].tolist():
                op = int(known[place_at])
                message = (
                    f"message {int(ops.value[op])} was acknowledged at offset {int(told[place_at])} of partition "
                    f"{number}, but is now at offset {int(at[place_at])}"
                )
                moved.append(Evidence(message, (op,)))
            late = sent_too_late(ops.invoke_ns[known], ops.complete_ns[known])
            counts["reordered"] += len(late)
            for place_at in late[: EVIDENCE_MAX - len(reordered)].tolist():
                op = int(known[place_at])
                sent_s = seconds_in(history, int(ops.invoke_ns[op]))
                message = (
                    f"message {int(ops.value[op])} is at offset {int(at[place_at])} of partition {number}, ahead of "
                    f"a message that was already acknowledged when it was sent at {sent_s:.3f} s"
                )
                reordered.append(Evidence(message, (op,)))
        anomalies = {name: count for name, count in counts.items() if count}
        total = sum(len(values) for values, _ in partitions.values())
        said = f"{plural(total, 'message')} in {plural(len(partitions), 'partition')}"
        listed = ", ".join(f"{count} {name}" for name, count in anomalies.items())
        return Finding(
            self.name,
            Verdict.FAIL if anomalies else Verdict.PASS,
            f"{said}: {listed}"
            if anomalies
            else f"{said}, all at their acknowledged offsets and in real-time order",
            anomalies=anomalies,
            evidence=(*moved, *reordered),
        )


def partitions_in(final: FinalRead, workload: str) -> dict[str, tuple[I64, I64]]:
    """Map each partition's number to its values and offsets, in log order."""
    prefix = f"{workload}@"
    return {
        name.removeprefix(prefix): (values, final.values[name + _OFFSETS])
        for name, values in final.values.items()
        if name.startswith(prefix) and not name.endswith(_OFFSETS)
    }


def sent_too_late(invoke_ns: I64, complete_ns: I64) -> I64:
    """Return the positions of the messages that were sent after a message later in the log was acknowledged."""
    if not len(invoke_ns):
        return np.array([], dtype=np.int64)
    earliest = np.minimum.accumulate(complete_ns[::-1])[::-1]  # The earliest ack from each position on.
    after = np.append(earliest[1:], NEVER)
    return np.flatnonzero(invoke_ns > after)
