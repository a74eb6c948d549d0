"""Asks of a history in which nothing else was found whether its versions can be ordered at all.

Registers show little of the order of their versions. Lists show all of it but where appends that nobody read belong
among each other, which matters on snapshots alone: two that wrote one key may not overlap.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from outlast.checkers.base import Evidence, Finding, Verdict
from outlast.checkers.transactions.consistency import ORDERS, VARIANTS, split_variant
from outlast.checkers.transactions.guessed_order import GuessedOrder
from outlast.checkers.transactions.instants import Accesses
from outlast.checkers.transactions.observed import case
from outlast.checkers.transactions.open_order import OpenOrder
from outlast.checkers.transactions.version_search import INITIAL, Conflict, Read, VersionSearch
from outlast.clock import now_ns
from outlast.history.op import Outcome
from outlast.history.txn import Txns
from outlast.units import NS_PER_S

FEW: Final = 100
"""Transactions that share keys, directly or by others, up to which all that follows from each choice is drawn at once;
for more, an order is guessed and mended."""

SEARCH_S: Final = 1.0
"""How long that may take, before an order is guessed there too."""

_SAID: Final = {
    "no-cursor-order": "without another write between their read and write of a key",
    "no-snapshot-order": "under snapshot isolation",
    "no-serial-order": "serially",
}
_KEEPING: Final = {"": "", "-process": ", in session order", "-realtime": ", in real-time order"}


@dataclass(frozen=True, slots=True)
class _Component:
    """Transactions that share keys, in order of invocation; all others are their places here."""

    txns: list[int]
    writers: dict[int, list[int]]
    reads: list[Read]
    updates: list[Read]
    chain: list[tuple[int, int]]


def search_order(finding: Finding, history: OpenOrder, consistency: str, deadline: int) -> Finding:
    """Return the finding, or what a search for an order of versions adds to it; ``unknown`` when it did not end.

    finding: what showed without a search, a pass. deadline: monotonic ns. Exponential at worst; O(m log m) where times
    tell the order nearly, see guessed_order.py.
    """
    anomaly = ORDERS.get(consistency)
    if anomaly is None:
        return finding
    base, variant = split_variant(anomaly)
    components, left = _components(history, sessions=variant == "-process")
    until = min(deadline, now_ns() + int(SEARCH_S * NS_PER_S))
    for component in components:
        # Real time leaves little to try, and an order that keeps it will do for every level; not where a transaction
        # may read two versions of a key, since one order has room for one.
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
    """Judge transactions that are too many for all conclusions: an order that keeps more than is asked for will do."""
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
    """Return that these transactions can be ordered in no way that suits the anomaly's level."""
    base, variant = split_variant(anomaly)
    conflict = None
    for weaker in VARIANTS[: VARIANTS.index(variant) + 1]:  # is so much order to blame?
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
    """Return for each transaction the bits of those that surely came after it: its client's later ones, and in real
    time all that were invoked after its acknowledgement."""
    if not variant:
        return [0] * len(members)
    begins = txns.invoke_pos[members]  # ascending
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
    """Return the transactions that happened by the keys they share, the smallest components first, and those of
    components with more than FEW. sessions: whether a client's transactions belong together, too: an order that keeps
    real time, or none, can be found for each component alone, one that keeps each client's cannot."""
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
    for txn in happened if sessions else ():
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
    """Return components by number. component_of: by transaction, the number; others are left out. O(m)."""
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
