"""Checks whether any valid version order exists, for a history in which no other violation was found.

The version order is the order in which the writes to each key took effect. Register histories reveal little of it.
List histories reveal all of it, except the relative order of the appends that were never read. The order of those
appends matters only for cursor stability and for snapshot isolation, under which two transactions that write the
same key must not overlap.

The transactions are split into groups that share keys. Small groups are searched exhaustively
(version_search.py), and the rest by repairing a guess (guessed_order.py). For m reads and writes, the cost is
O(m log m) if the timing nearly determines the order, and exponential in the worst case.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from outlast._internal.base.clock import now_ns
from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.transactions.commit_time_estimates import Accesses
from outlast._internal.results.checkers.transactions.consistency import ORDERS, VARIANTS, split_variant
from outlast._internal.results.checkers.transactions.guessed_order import GuessedOrder
from outlast._internal.results.checkers.transactions.observed import case
from outlast._internal.results.checkers.transactions.open_order import OpenOrder
from outlast._internal.results.checkers.transactions.version_search import (
    INITIAL,
    Conflict,
    Read,
    VersionSearch,
)
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.txn import Txns

FEW: Final = 100
"""The largest group of transactions for which the exhaustive search is tried first.

Transactions that share a key, directly or through others, are in one group. For a larger group, the checker
starts from a likely order and repairs its conflicts.
"""

SEARCH_S: Final = 1.0
"""The time limit, in seconds, for the exhaustive searches of all small groups together.

Groups that are undecided by then go to the same guess-and-repair search as large groups.
"""

_SAID: Final = {
    "no-cursor-order": "without another write between their read and write of a key",
    "no-snapshot-order": "under snapshot isolation",
    "no-serial-order": "serially",
}
_KEEPING: Final = {"": "", "-process": ", in session order", "-realtime": ", in real-time order"}


@dataclass(frozen=True, slots=True)
class _Component:
    """A group of transactions that share keys.

    ``txns`` lists them in order of invocation. The other fields refer to a transaction by its index in
    ``txns``.
    """

    txns: list[int]
    writers: dict[int, list[int]]
    reads: list[Read]
    updates: list[Read]
    chain: list[tuple[int, int]]


def search_order(finding: Finding, history: OpenOrder, consistency: str, deadline: int) -> Finding:
    """Search for a valid version order, and return the finding unchanged if there is one.

    Otherwise the verdict becomes ``fail``, or ``unknown`` if the search does not finish.

    Args:
        finding: The result of the checks so far, which passed.
        deadline: The deadline in monotonic nanoseconds.
    """
    anomaly = ORDERS.get(consistency)
    if anomaly is None:
        return finding
    base, variant = split_variant(anomaly)
    components, left = _components(history, sessions=variant == "-process")
    until = min(deadline, now_ns() + int(SEARCH_S * NS_PER_S))
    for component in components:
        # First look for a serial order that respects real time. That search has few choices to try, and such an
        # order satisfies every isolation level. Cursor stability, however, lets a transaction read two versions of a
        # key, which no serial order allows. For that level, first look for a cursor-stable order that respects real
        # time.
        strongest = "no-cursor-order" if base == "no-cursor-order" else "no-serial-order"
        answer = _search(history, component, f"{strongest}-realtime").run(until)
        if answer is False and anomaly != "no-serial-order-realtime":
            answer = _search(history, component, anomaly).run(until)
        if answer is False:
            return _failed(finding, history, component, anomaly, consistency, until)
        left += [] if answer else component.txns
    return _guess(finding, history, left, anomaly, consistency, deadline) if left else finding


def _guess(
    finding: Finding, history: OpenOrder, among: list[int], anomaly: str, consistency: str, deadline: int
) -> Finding:
    """Check the transactions that the exhaustive search did not decide, by guessing an order and repairing it.

    Stricter orders are tried first, because an order that satisfies a stricter level also satisfies the requested
    level.
    """
    base, _ = split_variant(anomaly)
    cursor = base == "no-cursor-order"
    accesses = Accesses.of(history, history.updates if cursor else history.reads, among)
    strongest = base if cursor else "no-serial-order"
    answer: bool | None = None
    for tried in dict.fromkeys([f"{strongest}-realtime", f"{base}-realtime", anomaly]):
        snapshot = tried.startswith("no-snapshot-order")
        guessed = GuessedOrder(history, accesses, variant=split_variant(tried)[1], snapshot=snapshot)
        answer = guessed.run(deadline)
        if answer:
            return finding
    if answer is False:
        (component,) = _built(history, dict.fromkeys(guessed.members, 0)).values()
        return _failed(finding, history, component, anomaly, consistency, deadline)
    said = f"the check timed out while ordering the versions of {len(among):,} transactions"
    said += f"; no violation of {consistency} found so far"
    return replace(finding, verdict=Verdict.UNKNOWN, summary=said)


def _failed(
    finding: Finding,
    history: OpenOrder,
    component: _Component,
    anomaly: str,
    consistency: str,
    deadline: int,
) -> Finding:
    """Return a failing result for a group of transactions that cannot be ordered as the isolation level requires."""
    base, variant = split_variant(anomaly)
    conflict = None
    for weaker in VARIANTS[: VARIANTS.index(variant) + 1]:  # Report the weakest variant that still fails.
        search = _search(history, component, base + weaker)
        if search.run(deadline) is False:
            anomaly, conflict = base + weaker, search.conflict
            break
    base, variant = split_variant(anomaly)
    what = _SAID[base] + _KEEPING[variant]
    evidence = _explain(history, component, conflict, anomaly, what)
    counts = {anomaly: 1, **finding.anomalies}
    return replace(
        finding,
        verdict=Verdict.FAIL,
        summary=f"not {consistency}: {evidence.message}",
        anomalies=counts,
        evidence=(evidence, *finding.evidence),
    )


def _explain(
    history: OpenOrder, component: _Component, conflict: Conflict | None, anomaly: str, what: str
) -> Evidence:
    txns = history.txns
    if conflict is None:
        return case(
            anomaly, txns, component.txns[:8], f"no version order allows the transactions to run {what}"
        )
    reader, other = component.txns[conflict.read.reader], component.txns[conflict.other]
    members = [reader, other]
    source = "nil"
    if conflict.read.writer != INITIAL:
        writer = component.txns[conflict.read.writer]
        members.insert(1, writer)
        source = f"the write of op {int(txns.op[writer])}"
    key = txns.key_name(conflict.read.key)
    why = (
        f"op {int(txns.op[reader])} saw {source} on {key}, but op {int(txns.op[other])}, which also wrote that key, "
        "can be placed neither before that version nor after the read"
    )
    if conflict.read.writer == conflict.read.reader:
        why = f"op {int(txns.op[reader])} and op {int(txns.op[other])} both wrote {key}, and neither can be first"
    message = f"no version order allows the transactions to run {what}: {why}"
    return case(anomaly, txns, dict.fromkeys(members), message)


def _search(history: OpenOrder, component: _Component, anomaly: str) -> VersionSearch:
    base, variant = split_variant(anomaly)
    after = _after(history.txns, component.txns, variant)
    reads = component.updates if base == "no-cursor-order" else component.reads
    snapshot = base == "no-snapshot-order"
    return VersionSearch(len(component.txns), component.writers, reads, after, snapshot, component.chain)


def _after(txns: Txns, members: list[int], variant: str) -> list[int]:
    """Return, for each transaction, the bit mask of the transactions that certainly came after it.

    These are the later transactions of the same client. If ``variant`` is ``-realtime``, they also include all
    transactions that were invoked after the transaction was acknowledged. The mask is 0 for a transaction that was
    not acknowledged, and all masks are 0 if ``variant`` is "".
    """
    if not variant:
        return [0] * len(members)
    begins = txns.invoke_pos[members]  # in ascending order, which searchsorted needs
    of_process: dict[int, int] = defaultdict(int)
    for place, txn in enumerate(members):
        if txns.process[txn] >= 0:
            of_process[int(txns.process[txn])] |= 1 << place
    everyone = (1 << len(members)) - 1
    after = []
    for place, txn in enumerate(members):
        if txns.outcome[txn] != int(Outcome.OK):
            after.append(0)
            continue
        later = of_process[int(txns.process[txn])] >> (place + 1) << (place + 1)
        if variant == "-realtime":
            first = int(np.searchsorted(begins, txns.complete_pos[txn]))
            later |= (everyone >> first) << first
        after.append(later)
    return after


def _components(history: OpenOrder, *, sessions: bool) -> tuple[list[_Component], list[int]]:
    """Group the transactions that took effect by the keys that they share.

    Args:
        sessions: Whether a client's transactions must also be in one group. This is needed if the level requires
            session order without real-time order. For the other levels, each group can be ordered separately.

    Returns:
        The groups with at most ``FEW`` transactions, smallest first, and the transactions of all larger
            groups.
    """
    happened = set(np.flatnonzero(history.txns.outcome == int(Outcome.OK)).tolist()) | history.seen
    roots: dict[int, int] = {}

    def root(key: int) -> int:
        while roots.setdefault(key, key) != key:
            roots[key] = key = roots[roots[key]]
        return key

    keys: dict[int, set[int]] = defaultdict(set)
    for txn, key, _ in history.reads:
        keys[txn].add(key)
    for key, writers in history.writers.items():
        for txn in writers:
            keys[txn].add(key)
    if sessions:
        for txn in happened:
            if history.txns.process[txn] >= 0:
                keys[txn].add(-2 - int(history.txns.process[txn]))
    for txn in happened:
        first, *others = keys[txn] or {-1}
        for other in others:
            roots[root(other)] = root(first)
    root_of = {txn: root(next(iter(keys[txn]))) for txn in sorted(happened) if keys[txn]}
    sizes = Counter(root_of.values())
    few = {txn: of for txn, of in root_of.items() if sizes[of] <= FEW}
    built = sorted(_built(history, few).values(), key=lambda each: len(each.txns))
    return built, [txn for txn in root_of if txn not in few]


def _built(history: OpenOrder, component_of: dict[int, int]) -> dict[int, _Component]:
    """Build a ``_Component`` for each group of transactions, and return them by group number. Takes linear time.

    Args:
        component_of: The group number of each transaction. Transactions that it does not list are omitted.
    """
    components: dict[int, _Component] = {}
    place: dict[int, int] = {}
    home: dict[int, _Component] = {}
    for txn, of in component_of.items():
        home[txn] = components.setdefault(of, _Component([], {}, [], [], []))
        place[txn] = len(home[txn].txns)
        home[txn].txns.append(txn)
    if not components:
        return components
    for key, writers in history.writers.items():
        for txn in writers:
            if txn in place:
                home[txn].writers.setdefault(key, []).append(place[txn])
    for reads, of_reads in ((history.reads, "reads"), (history.updates, "updates")):
        for txn, key, writer in reads:
            if txn in home and (writer == INITIAL or writer in home):
                read = Read(place[txn], key, writer if writer == INITIAL else place[writer])
                getattr(home[txn], of_reads).append(read)
    for earlier, later in history.chain:
        if earlier in place and later in place:
            home[earlier].chain.append((place[earlier], place[later]))
    return components
