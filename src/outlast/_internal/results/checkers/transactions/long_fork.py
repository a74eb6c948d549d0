"""Detects long forks, in which two readers see two independent writes in opposite orders.

Each key is written once. Of any two reads of the same keys, one must therefore have seen every write that the
other saw. The checker sorts the reads by how many writes they saw, and checks that each read saw every write that the
previous read saw. Inclusion is transitive, so this covers all pairs. That takes O(r log r) time for r reads. Reads of
different sets of keys are compared on the keys that they share.

Source: jepsen.tests.long-fork. The test by sorting is Outlast's addition.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass
from itertools import pairwise

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.values import nothing_to_judge, place_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import NONE, Ops, Outcome
from outlast._internal.results.history.txn import Txns, transactions


@dataclass(frozen=True, slots=True)
class LongFork:
    """Checks that, of any two reads of the same keys, one saw every write that the other saw."""

    @property
    def name(self) -> str:
        return "long_fork"

    def check(self, history: History, deadline: int) -> Finding:
        """Check the read-only transactions, ignoring the deadline.

        The verdict is ``unknown`` if a key is written twice, or if a key with no recorded write is read as
        two different values.
        """
        if (nothing := nothing_to_judge(self.name, history.ops)) is not None:
            return nothing
        txns = transactions(history.ops, lists=False)
        writes = txns.key[txns.is_write & (txns.outcome[txns.txn_of_mop()] != int(Outcome.FAIL))]
        keys, counts = np.unique(writes, return_counts=True)
        if (counts > 1).any():
            key = txns.key_name(int(keys[counts > 1][0]))
            return Finding(
                self.name,
                Verdict.UNKNOWN,
                f"cannot detect long forks, because {key} is written more than once",
            )
        if (strange := self._unwritten(txns)) is not None:
            return strange
        groups = _reads_by_keys(txns)
        forks = [pair for group in groups.values() for pair in _forks(group)]
        forks = forks or _forks_across(groups)
        reads = sum(len(group) for group in groups.values())
        if not forks:
            return Finding(
                self.name,
                Verdict.PASS,
                f"no long fork in {plural(reads, 'read')} of {plural(len(groups), 'key group')}",
            )
        evidence = tuple(_explain(history.ops, txns, *pair) for pair in forks[:8])
        return Finding(
            self.name,
            Verdict.FAIL,
            f"{plural(len(forks), 'long fork')} in {plural(reads, 'read')}: {evidence[0].message}",
            value=len(forks),
            limit=0,
            anomalies={"long-fork": len(forks)},
            evidence=evidence,
        )

    def _unwritten(self, txns: Txns) -> Finding | None:
        """Return a finding if a key was read with a value that was not written to it, or else None.

        That is a failure if the key has a recorded write. If the key has no recorded write, the first value that
        is read is accepted, and a different value gives ``unknown``.
        """
        mop_ok = txns.outcome[txns.txn_of_mop()] == int(Outcome.OK)
        seen = np.flatnonzero(~txns.is_write & mop_ok & (txns.value != NONE))
        written: dict[int, set[int]] = defaultdict(set)
        for mop in np.flatnonzero(txns.is_write).tolist():
            written[int(txns.key[mop])].add(int(txns.value[mop]))
        read_as: dict[int, int] = {}
        for mop, key, value in zip(
            seen.tolist(), txns.key[seen].tolist(), txns.value[seen].tolist(), strict=True
        ):
            name, shown = txns.key_name(key), txns.value_name(value)
            if key in written and value not in written[key]:
                op = int(txns.op[np.searchsorted(txns.mop_start, mop, side="right") - 1])
                message = f"op {op} read {name} as {shown}, which was never written"
                evidence = (Evidence(message, (op,)),)
                anomalies = {"garbage-read": 1}
                return Finding(self.name, Verdict.FAIL, message, anomalies=anomalies, evidence=evidence)
            if (other := read_as.setdefault(key, value)) != value and key not in written:
                both = f"{name} is read as {txns.value_name(other)} and as {shown}"
                return Finding(self.name, Verdict.UNKNOWN, f"cannot detect long forks, because {both}")
        return None


_Read = tuple[frozenset[int], int]
"""A read-only transaction, as (the keys for which it saw a write, the transaction's index)."""


def _reads_by_keys(txns: Txns) -> dict[frozenset[int], list[_Read]]:
    groups: dict[frozenset[int], list[_Read]] = defaultdict(list)
    for txn in np.flatnonzero(txns.outcome == int(Outcome.OK)).tolist():
        low, high = int(txns.mop_start[txn]), int(txns.mop_start[txn + 1])
        if high - low > 1 and not txns.is_write[low:high].any():
            keys = txns.key[low:high]
            seen = keys[txns.value[low:high] != NONE]
            groups[frozenset(keys.tolist())].append((frozenset(seen.tolist()), txn))
    return groups


def _forks(group: list[_Read]) -> list[tuple[_Read, _Read]]:
    """Sort the reads by how many writes they saw, and return the neighbouring pairs whose write sets are not nested."""
    ordered = sorted(dict(group).items(), key=lambda read: len(read[0]))
    return [(a, b) for a, b in pairwise(ordered) if not a[0] <= b[0]]


def _forks_across(groups: dict[frozenset[int], list[_Read]]) -> list[tuple[_Read, _Read]]:
    """Find long forks between reads of different sets of keys.

    The result has one pair of reads for each pair of keys whose writes were seen in opposite orders. The cost is
    the sum, over all distinct reads, of (keys seen · keys not seen).
    """
    if len(groups) < 2:
        return []
    shared = Counter(key for keys in groups for key in keys)
    saw_first: dict[tuple[int, int], _Read] = {}
    for keys, group in groups.items():
        common = {key for key in keys if shared[key] > 1}
        for read in dict(group).items():
            for seen in read[0] & common:
                for missed in common - read[0]:
                    saw_first.setdefault((seen, missed), read)
    return [(a, saw_first[y, x]) for (x, y), a in saw_first.items() if x < y and (y, x) in saw_first]


def _explain(ops: Ops, txns: Txns, a: _Read, b: _Read) -> Evidence:
    """Return evidence with the two reads, where each was served, and the writes that they saw in opposite orders."""
    common = _keys(txns, a[1]) & _keys(txns, b[1])
    only_a, only_b = min((a[0] - b[0]) & common), min((b[0] - a[0]) & common)
    first, second = int(txns.op[a[1]]), int(txns.op[b[1]])
    writes = [_write(txns, key) for key in (only_a, only_b)]
    known = [op for op in writes if op is not None]
    named = [
        f"the write of {txns.key_name(key)} ({'not in the history' if op is None else f'op {op}'})"
        for key, op in zip((only_a, only_b), writes, strict=True)
    ]
    places: dict[str, JSON] = {
        str(op): place for op in (first, second, *known) if (place := place_of(ops, op))
    }
    return Evidence(
        f"op {first}{_at(ops, first)} saw {named[0]} but not that{named[1].removeprefix('the write')}, while op "
        f"{second}{_at(ops, second)} saw the opposite",
        ops=(first, second, *known),
        details={"served_by": places} if places else {},
    )


def _keys(txns: Txns, txn: int) -> set[int]:
    return set(txns.key[txns.mop_start[txn] : txns.mop_start[txn + 1]].tolist())


def _write(txns: Txns, key: int) -> int | None:
    """Return the index of the operation that wrote a key, preferring one that did not fail, or None."""
    mops = np.flatnonzero(txns.is_write & (txns.key == key))
    writers = np.searchsorted(txns.mop_start, mops, side="right") - 1
    happened = writers[txns.outcome[writers] != int(Outcome.FAIL)]
    return int(txns.op[(happened if len(happened) else writers)[0]]) if len(writers) else None


def _at(ops: Ops, op: int) -> str:
    return f" at {node}" if (node := ops.node_name(op)) else ""
