"""Finds lost, stale, unexpected and duplicated elements in a history in which each read returns the whole set.

An element becomes *known* when its add is acknowledged, or when a read returns it. A read that begins later and lacks
the element *misses* it, unless a remove may already have taken effect. A missed element is stale if it reappears, and
lost otherwise. To reappear, it must be in the final read or in a read that completed after the last miss began.
An acknowledged element that the final read lacks is lost, whether or not a client missed it.

Each read is compared with all elements, so the cost is O(reads · elements).

Source: Jepsen checker.clj, set-full.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable
from dataclasses import dataclass, field, replace

import numpy as np

from outlast._internal.base.clock import now_ns
from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.consistency.stale_reads import ADD, staleness, staleness_evidence
from outlast._internal.results.checkers.durability.writes import (
    acks_of,
    final_values,
    found_in,
    no_final_read,
)
from outlast._internal.results.checkers.values import (
    acked,
    any_of,
    attempted,
    each_key,
    list_of,
    nothing_to_judge,
    value_of,
)
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, NEVER, Ops, Outcome
from outlast._internal.results.history.values import freeze, written

_SHOWN = 8
_WHY = {
    "lost": "was in the set, but no later read returned it",
    "stale": "was in the set, but a later read missed it",
    "unexpected": "was read, but never added",
    "duplicated": "appeared twice in one read",
}


@dataclass(frozen=True, slots=True)
class SetFull:
    """Checks each set in a history for lost, stale, unexpected and duplicated elements.

    Attributes:
        linearizable: Whether a stale element fails the check. Unexpected and duplicated elements always do.
        limit: The number of elements that may be lost.
    """

    linearizable: bool = True
    limit: int = 0

    @property
    def name(self) -> str:
        return "set_full"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the lost elements. The verdict is ``unknown`` if the deadline passes or no set was read.

        A drill whose final read failed cannot pass either. The cost is O(reads · elements).
        """
        ops = history.ops
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        answers = acked(ops, "read").tolist()
        reads = np.array([read for read in answers if value_of(ops, read) is not None], dtype=np.int64)
        if not len(reads):
            return Finding(self.name, Verdict.UNKNOWN, "the set was never read")
        changes = dict(each_key(ops, np.flatnonzero(any_of(ops, ("add", "remove")))))
        none = np.zeros(0, dtype=np.int64)
        wrong: dict[str, list[tuple[Hashable, int]]] = {name: [] for name in _WHY}
        elements = 0
        final = final_values(history, ADD)
        kept = frozenset(() if final is None else final.tolist())
        gone = _missing_at_end(history)
        for key, members in each_key(ops, reads):
            one_set = _Set.of(ops, changes.get(key, none))
            for read in members.tolist():
                if now_ns() > deadline:
                    return Finding(self.name, Verdict.UNKNOWN, f"the check timed out at read {read}")
                one_set.see(ops, read)
            elements += len(one_set.codes)
            for name, cases in one_set.wrong(kept).items():
                wrong[name] += cases.items()
        reported = dict(wrong["lost"])
        wrong["lost"] += [(element, add) for element, add in gone.items() if element not in reported]
        wrong["stale"] = [(element, read) for element, read in wrong["stale"] if element not in gone]
        finding = self._finding(elements, len(reads), wrong)
        if finding.verdict is Verdict.PASS and history.start_ns and history.final is None:
            return no_final_read(self.name, self.limit)
        # Only a history that a drill recorded has reliable times and node names.
        nodes = staleness(history, deadline) if wrong["stale"] and history.start_ns else None
        if not nodes or not self.linearizable:
            return finding
        return replace(
            finding,
            summary="; ".join(
                [
                    finding.summary,
                    *map(str, nodes),
                    "set checks.stale_read_s to allow stale reads up to a given age",
                ]
            ),
            evidence=(*staleness_evidence(history, nodes), *finding.evidence),
            omitted=sum(finding.anomalies.values()) - len(finding.evidence),
        )

    def _finding(self, elements: int, reads: int, wrong: dict[str, list[tuple[Hashable, int]]]) -> Finding:
        anomalies = {name: len(cases) for name, cases in wrong.items() if cases}
        evidence = tuple(
            Evidence(f"{name}: {written(element)} {_WHY[name]}", ops=(read,))
            for name, cases in wrong.items()
            for element, read in cases[:_SHOWN]
        )
        tolerated = {"stale": not self.linearizable, "lost": len(wrong["lost"]) <= self.limit}
        guilty = [name for name in anomalies if not tolerated.get(name)]
        listed = ", ".join(f"{count} {name}" for name, count in anomalies.items())
        said = f"{plural(elements, 'element')}, {plural(reads, 'read')}: {listed or 'no element was lost or missed'}"
        verdict = Verdict.FAIL if guilty else Verdict.PASS
        value = len(wrong["lost"])
        return Finding(
            self.name, verdict, said, value=value, limit=self.limit, anomalies=anomalies, evidence=evidence
        )


def _missing_at_end(history: History) -> dict[Hashable, int]:
    """Return the acknowledged elements that the final read lacks and no client removed, each with its add."""
    ops, values = history.ops, final_values(history, ADD)
    if history.final is None or values is None:
        return {}
    missing = acks_of(history, ADD) & ~found_in(values, ops.value)
    missing &= ~np.isin(ops.value, ops.value[attempted(ops, "remove")])
    if history.final.at_ns:
        missing &= ops.complete_ns <= history.final.at_ns
    return {int(ops.value[add]): add for add in np.flatnonzero(missing).tolist()}


@dataclass(slots=True)
class _Set:
    """The state of one set.

    The arrays are indexed by each element's number in ``codes``. Times are positions in the history's order of
    events.

    Attributes:
        codes: The array index of each element.
        begun: When the element's first add was invoked.
        known: When the element was first known to be in the set.
        removed: When its first remove was invoked.
        present: The latest completion of a read that saw the element, or −1.
        absent: The latest invocation of a read that missed the element after it was known, or −1.
        by: The index of the read that ``absent`` refers to.
        unexpected: The elements that were read without having been added, each with a read that returned it.
        twice: The elements that one read returned more than once, each with such a read.
    """

    codes: dict[Hashable, int]
    begun: I64
    known: I64
    removed: I64
    present: I64
    absent: I64
    by: I64
    unexpected: dict[Hashable, int] = field(default_factory=dict)
    twice: dict[Hashable, int] = field(default_factory=dict)

    @classmethod
    def of(cls, ops: Ops, changes: I64) -> _Set:
        codes: dict[Hashable, int] = {}
        times: list[list[int]] = []  # for each element: [begun, known, removed]
        for op in changes.tolist():
            if ops.outcome[op] == int(Outcome.FAIL):
                continue
            code = codes.setdefault(freeze(value_of(ops, op)), len(codes))
            if code == len(times):
                times.append([NEVER, NEVER, NEVER])
            begin = int(ops.invoke_pos[op])
            if ops.f_names[int(ops.f[op])] == "remove":
                times[code][2] = min(times[code][2], begin)
                continue
            times[code][0] = min(times[code][0], begin)
            if ops.outcome[op] == int(Outcome.OK):
                times[code][1] = min(times[code][1], int(ops.complete_pos[op]))
        begun, known, removed = np.array(times, dtype=np.int64).reshape(-1, 3).T
        never = np.full(len(codes), -1, dtype=np.int64)
        return cls(codes, begun.copy(), known.copy(), removed.copy(), never, never.copy(), never.copy())

    def see(self, ops: Ops, read: int) -> None:
        """Update the state with one read. Reads must be passed in order of completion."""
        begin, end = int(ops.invoke_pos[read]), int(ops.complete_pos[read])
        elements = [freeze(element) for element in list_of(ops, read)]
        if len(set(elements)) < len(elements):
            self.twice.update((each, read) for each, count in Counter(elements).items() if count > 1)
        seen = np.zeros(len(self.codes), dtype=np.bool_)
        for element in elements:
            code = self.codes.get(element)
            if code is None or self.begun[code] > end:
                self.unexpected.setdefault(element, read)
            else:
                seen[code] = True
        # Reads arrive in order of completion, so ``known`` already includes every read that returned before
        # this one began.
        missed = ~seen & (self.known < begin) & (self.removed > end) & (self.absent < begin)
        self.absent[missed], self.by[missed] = begin, read
        self.known[seen] = np.minimum(self.known[seen], end)
        self.present[seen] = end

    def wrong(self, kept: Collection[Hashable] = ()) -> dict[str, dict[Hashable, int]]:
        """Return, for each anomaly, the affected elements, each with the index of a read that shows it.

        Args:
            kept: The elements in the final read. They are not lost, even if the last client read missed them.
        """
        names = list(self.codes)
        missed = self.absent >= 0
        seen_later = (self.present > self.absent) | np.array([name in kept for name in names], dtype=np.bool_)
        lost, stale = (
            {names[code]: int(self.by[code]) for code in np.flatnonzero(mask).tolist()}
            for mask in (missed & ~seen_later, missed & seen_later)
        )
        return {"lost": lost, "stale": stale, "unexpected": self.unexpected, "duplicated": self.twice}
