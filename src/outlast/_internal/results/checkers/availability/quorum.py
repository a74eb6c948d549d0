"""Checks that no write is acknowledged without a majority, and that writes resume soon after it is restored."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import pairwise
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import seconds_beside
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import (
    EVIDENCE_MAX,
    acks_of,
    details_of,
    final_values,
    found_in,
    served,
)
from outlast._internal.results.history.history import History

TAKING: Final[Mapping[str, Mapping[str, JSON]]] = {
    "cascading": {},
    "host_frozen": {},
    "host_power_off": {},
    "net_partition": {"kind": "isolate", "peers": "all"},
    "power_loss": {},
    "process_kill": {},
    "process_pause": {},
    "process_stop": {},
    "stop_all_start_all": {},
}
"""The faults that make their targets unavailable to all other nodes.

Each fault's name maps to the parameter values that it must have for that effect.
"""


def windows_without_majority(history: History) -> list[tuple[int, int]]:
    """Return the (start, end) periods, in nanoseconds, in which faults had removed at least half of the nodes.

    Only faults that took effect count. A fault removes its targets from the time it has been injected until it ends
    or begins to be healed. The nodes are all those that were observed or that the final read compared.
    """
    nodes = {seen.node for seen in history.observations if seen.source == "node"}
    if history.final is not None:
        nodes |= {content.node for content in history.final.contents} | {*history.final.missing}
    taken = [
        (fault.at_ns, fault.ended_ns or fault.healing_ns or fault.healed_ns or history.end_ns, target)
        for fault in history.faults
        if fault.effective
        and fault.fault in TAKING
        and all(fault.params.get(name, value) == value for name, value in TAKING[fault.fault].items())
        for target in fault.targets
        if target in nodes
    ]
    moments = sorted({moment for start, end, _ in taken for moment in (start, end)})
    windows: list[tuple[int, int]] = []
    for start, end in pairwise(moments):
        gone = {target for since, until, target in taken if since <= start and end <= until}
        if len(nodes) - len(gone) > len(nodes) // 2:
            continue
        if windows and windows[-1][1] == start:
            windows[-1] = (windows[-1][0], end)
        else:
            windows.append((start, end))
    return windows


@dataclass(frozen=True, slots=True)
class NoMajority:
    """Counts the writes that were both sent and acknowledged during a period without a majority."""

    workload: str
    limit: int = 0

    name: ClassVar[str] = "accepted_without_majority"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the writes that were invoked and acknowledged while there was no majority. O(n · windows).

        The verdict is ``invalid`` if the majority was never lost, or if no operation was attempted without a majority.
        """
        windows = windows_without_majority(history)
        if not windows:
            summary = "no fault affected a majority of the nodes, so this check proves nothing"
            return Finding(self.name, Verdict.INVALID, summary, limit=self.limit)
        ops = history.ops
        acked = acks_of(history, self.workload)
        inside = np.zeros(len(ops), dtype=np.bool_)
        tried = 0
        for start, end in windows:
            there = ops.invoke_ns >= start
            inside |= acked & there & (ops.complete_ns <= end)
            tried += int(np.count_nonzero(there & (ops.invoke_ns < end)))
        writes = np.flatnonzero(inside)
        seconds = sum(end - start for start, end in windows) / NS_PER_S
        evidence = tuple(
            Evidence(
                f"write {details['value']} was acknowledged without a majority {served(details)}",
                (index,),
                details,
            )
            for index in writes[:EVIDENCE_MAX].tolist()
            for details in (details_of(history, index),)
        )
        return Finding(
            self.name,
            Verdict.INVALID if not tried else Verdict.FAIL if len(writes) > self.limit else Verdict.PASS,
            f"{len(writes):,} of {tried:,} writes were acknowledged during {seconds:.1f} s without a majority",
            value=len(writes),
            limit=self.limit,
            evidence=evidence,
            omitted=len(writes) - len(evidence),
        )


@dataclass(frozen=True, slots=True)
class WritableAgain:
    """Checks the time from the restoration of a majority to the next acknowledged write that was not lost later."""

    workload: str
    limit: float

    name: ClassVar[str] = "writable_again"

    def check(self, history: History, deadline: int) -> Finding:
        """Report the longest such time in seconds. The verdict is ``invalid`` if the majority was never lost."""
        windows = windows_without_majority(history)
        values = final_values(history, self.workload)
        if not windows:
            return Finding(
                self.name, Verdict.INVALID, "no fault affected a majority of the nodes", limit=self.limit
            )
        ops = history.ops
        stays = acks_of(history, self.workload)
        if values is not None:
            stays &= found_in(values, ops.value)
        acks = np.sort(ops.complete_ns[stays])
        longest = 0.0
        for _, end in windows:
            next_ack = int(np.searchsorted(acks, end))
            if next_ack == len(acks):
                summary = "no write was acknowledged after the majority was restored"
                return Finding(self.name, Verdict.FAIL, summary, limit=self.limit)
            longest = max(longest, (int(acks[next_ack]) - end) / NS_PER_S)
        verdict = Verdict.PASS if longest <= self.limit else Verdict.FAIL
        summary = f"writes resumed {seconds_beside(longest, self.limit)} after Outlast began to restore the majority"
        return Finding(self.name, verdict, summary, value=round(longest, 6), limit=self.limit)
