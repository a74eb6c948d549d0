"""Checks list-append and rw-register histories against a consistency level.

Each checker first finds the anomalies that show directly in the reads, such as a read of an aborted write.
It then searches the graph of dependencies between transactions for cycles.
If that finds no violation, some levels also need a visibility check (visibility.py) or a search for a valid
version order (version_order_check.py).
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from itertools import product

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.extras import require
from outlast._internal.base.gc_pause import pause_gc
from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.transactions.append_anomalies import find_direct
from outlast._internal.results.checkers.transactions.consistency import (
    BY_SIGHT,
    CYCLES,
    INFERRED,
    LEVELS,
    ORDERS,
    PROSCRIBED,
    VARIANTS,
    ruled_out,
    strongest,
)
from outlast._internal.results.checkers.transactions.cycles import Cycles, CycleWitness, find_cycles
from outlast._internal.results.checkers.transactions.graph import (
    KIND_NAMES,
    PROCESS,
    REALTIME,
    RW,
    Graph,
    GraphBuilder,
    add_process_order,
    add_real_time,
)
from outlast._internal.results.checkers.transactions.list_append import AppendHistory
from outlast._internal.results.checkers.transactions.observed import CASES_SHOWN, Anomalies, Explainer, show
from outlast._internal.results.checkers.transactions.open_order import OpenOrder
from outlast._internal.results.checkers.transactions.rw_register import RegisterHistory
from outlast._internal.results.checkers.transactions.version_order_check import search_order
from outlast._internal.results.checkers.transactions.version_search import INITIAL
from outlast._internal.results.checkers.transactions.visibility import check_visibility
from outlast._internal.results.checkers.values import place_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Ops, Outcome
from outlast._internal.results.history.txn import Txns, transactions

_ORDER = {
    name: place
    for place, name in enumerate(
        [
            *("garbage-read", "duplicate-elements", "incompatible-order", "cyclic-versions", "internal"),
            *("future-read", "G1a", "G1b", "dirty-update", "lost-update", "G-cursor"),
            *(cycle + variant for variant in VARIANTS for cycle in CYCLES),
        ]
    )
}


_UNREAD_MATTER = ("cursor-stability", *(level for level in LEVELS if level.endswith("snapshot-isolation")))


_NIL_SOURCES_MAX = 256
"""The register checker tries at most this many ways to match the reads of nil to writes.

If transactions write nil explicitly, a read of nil may have seen the initial value or any of those writes. The
checker tries every combination over all such reads. If there are more combinations than this, it ignores those reads.
"""


@dataclass(frozen=True, slots=True)
class ListAppend:
    """Checks transactions that append to lists and read them. ``consistency`` names the level to check against."""

    consistency: str = "strict-serializable"

    def __post_init__(self) -> None:
        """Raise MissingExtraError now, so that a missing dependency is not discovered only after the run."""
        require("transactions")

    @property
    def name(self) -> str:
        return "list_append"

    def check(self, history: History, deadline: int) -> Finding:
        """Check a history. The verdict is ``unknown`` if the deadline cuts a search short.

        Apart from sorting and the searches, the cost is linear in the micro-operations and list elements.
        Source: Kingsbury and Alvaro, "Elle" (VLDB 2021).

        Raises:
            HistoryError: An operation is not a transaction.
        """
        ops = history.ops
        return _placed(self.judge(transactions(ops, lists=True), deadline), ops)

    def judge(self, txns: Txns, deadline: int) -> Finding:
        """Check transactions that are already in columnar form."""
        return self.judge_at((self.consistency,), txns, deadline)[0]

    def judge_at(self, levels: Sequence[str], txns: Txns, deadline: int) -> list[Finding]:
        """Return one finding for each level. Anomalies and cycles are searched for only once."""
        known = AppendHistory.of(txns)
        if len(repeated := known.index.duplicates):
            mop = int(repeated[0])
            return [_twice(self.name, txns, mop, int(known.txn_of_mop[mop]))] * len(levels)
        anomalies = find_direct(known)
        builder = GraphBuilder(len(txns))
        known.add_dependencies(builder)
        found = _find(txns, anomalies, builder, known.explain, deadline)
        order = cache(partial(OpenOrder.of_lists, known))

        def at(level: str) -> Finding:
            finding = _weigh(self.name, level, txns, found)
            if finding.verdict is not Verdict.PASS:
                return finding
            if level in BY_SIGHT:
                return check_visibility(finding, order(), known, level, deadline)
            # The order of the appends that were never read matters only at the levels in ``_UNREAD_MATTER``.
            if level in _UNREAD_MATTER and known.unread > 1:
                return search_order(finding, order(), level, deadline)
            return finding

        return [at(level) for level in levels]


@dataclass(frozen=True, slots=True)
class RwRegister:
    """Checks transactions that write and read registers. Only nil may be written to a key more than once.

    Attributes:
        consistency: The consistency level to check against, as a key of ``PROSCRIBED``.
        initial: The value that registers hold before their first write, in hashable form, or None for nil.
    """

    consistency: str = "strict-serializable"
    initial: Hashable = None

    def __post_init__(self) -> None:
        """Raise MissingExtraError now, so that a missing dependency is not discovered only after the run."""
        require("transactions")

    @property
    def name(self) -> str:
        return "rw_register"

    def check(self, history: History, deadline: int) -> Finding:
        """Check a history as ``ListAppend`` does. If that finds no violation, search for a valid version order.

        The cost is O(m log m) plus the search. The verdict is ``unknown`` if the search does not finish in
        time.
        """
        ops = history.ops
        return _placed(self.judge(transactions(ops, lists=False, initial=self.initial), deadline), ops)

    def judge(self, txns: Txns, deadline: int) -> Finding:
        """Check transactions that are already in columnar form."""
        return self.judge_at((self.consistency,), txns, deadline)[0]

    @pause_gc()
    def judge_at(self, levels: Sequence[str], txns: Txns, deadline: int) -> list[Finding]:
        """Return one finding for each consistency level.

        The order of a key's writes is inferred by rules that depend on the level. Levels with the same rules share
        one search for cycles.
        """
        known = RegisterHistory.of(txns)
        if known.duplicate is not None:
            return [_twice(self.name, txns, *known.duplicate)] * len(levels)

        @cache
        def found(inferred: str) -> _Found:
            builder, anomalies = GraphBuilder(len(txns)), known.find_direct()
            known.add_dependencies(builder, anomalies, inferred)
            return _find(txns, anomalies, builder, known.explain, deadline)

        findings = [_weigh(self.name, level, txns, found(INFERRED.get(level, ""))) for level in levels]
        return [
            _order_registers(finding, known, level, deadline) if finding.verdict is Verdict.PASS else finding
            for level, finding in zip(levels, findings, strict=True)
        ]


def _order_registers(finding: Finding, known: RegisterHistory, level: str, deadline: int) -> Finding:
    """Run the visibility check or the version order search that a level needs, given a finding that passed so far."""
    if level not in BY_SIGHT and level not in ORDERS:
        return finding
    sources = [[INITIAL, *(w for w in known.nil_writers[key] if w != txn)] for txn, key, _ in known.nil_reads]
    too_many = math.prod(len(each) for each in sources) > _NIL_SOURCES_MAX
    if too_many:
        sources = []  # Ignore the reads of nil. A violation that is found without them is still real.
    judged = finding
    # A read of nil may have seen the initial value or any explicit write of nil. Try each way to match those reads
    # to writes. The history is in violation only if every matching is.
    for nil_from in product(*sources):
        order = OpenOrder.of_registers(known, nil_from)
        if level in BY_SIGHT:
            judged = check_visibility(finding, order, None, level, deadline)
        else:
            judged = search_order(finding, order, level, deadline)
        if judged.verdict is not Verdict.FAIL:
            break
    if too_many and judged.verdict is Verdict.PASS:
        said = f"cannot determine which writes were seen by {plural(len(known.nil_reads), 'read')} of nil"
        said += f"; no violation of {level} found so far"
        return replace(judged, verdict=Verdict.UNKNOWN, summary=said)
    return judged


def _placed(finding: Finding, ops: Ops) -> Finding:
    """Add the node, timeline and LSN of each operation to a finding's evidence, if the history has them."""
    evidence = []
    for each in finding.evidence:
        places: dict[str, JSON] = {str(op): place for op in each.ops if (place := place_of(ops, op))}
        evidence.append(replace(each, details={**each.details, "served_by": places}) if places else each)
    return replace(finding, evidence=tuple(evidence))


def _twice(name: str, txns: Txns, mop: int, txn: int) -> Finding:
    key, value = txns.key_name(int(txns.key[mop])), txns.value_name(int(txns.value[mop]))
    message = f"{value} was written to {key} more than once, so reads cannot be matched to writes"
    return Finding(name, Verdict.UNKNOWN, message, evidence=(Evidence(message, ops=(int(txns.op[txn]),)),))


@dataclass(frozen=True, slots=True)
class _Found:
    """All anomalies that were found in a history, whether or not the consistency level forbids them.

    Attributes:
        unfinished: Why the search for cycles ended early, or None if it finished.
    """

    counts: dict[str, int]
    evidence: tuple[Evidence, ...]
    unfinished: str | None


def _find(
    txns: Txns, anomalies: Anomalies, builder: GraphBuilder, explain: Explainer, deadline: int
) -> _Found:
    """Search the graph for cycles, and return the cycles together with ``anomalies``."""
    add_process_order(builder, txns)
    add_real_time(builder, txns)
    graph: Graph = builder.graph()
    cycles = find_cycles(graph, deadline, CASES_SHOWN)
    counts = {**anomalies.counts, **cycles.counts}
    counts = dict(sorted(counts.items(), key=lambda item: _ORDER.get(item[0], len(_ORDER))))
    return _Found(counts, _evidence(txns, anomalies, cycles, explain, counts), cycles.unfinished)


def _weigh(name: str, consistency: str, txns: Txns, found: _Found) -> Finding:
    """Build the finding for a level, which fails if the level forbids any of the anomalies that were found."""
    counts, evidence = found.counts, found.evidence
    guilty = [anomaly for anomaly in counts if anomaly in PROSCRIBED[consistency]]
    acked = int(np.count_nonzero(txns.outcome == int(Outcome.OK)))
    if guilty:
        verdict, said = Verdict.FAIL, f"not {consistency}: {_listed(counts, guilty)}"
    elif found.unfinished is not None:
        verdict, said = Verdict.UNKNOWN, f"{found.unfinished}; no violation of {consistency} found so far"
    elif not len(txns):
        verdict, said = Verdict.PASS, "no client operations to check"
    else:
        verdict, said = (
            Verdict.PASS,
            f"{consistency}: no violation in {plural(acked, 'acknowledged transaction')}",
        )
    allowed = [anomaly for anomaly in counts if anomaly not in guilty]
    if allowed:
        said += f"; allowed at this level: {_listed(counts, allowed)}"
    if counts:
        holds, out = strongest(counts, consistency), ruled_out(counts)
        said += f"; strongest possible level: {' and '.join(holds) or 'none'}"
        levels: dict[str, JSON] = {"strongest": list(holds), "ruled_out": list(out)}
        evidence = (*evidence, Evidence(f"levels ruled out: {', '.join(out) or 'none'}", details=levels))
    omitted = sum(counts.values()) - len(found.evidence)
    return Finding(
        name, verdict, said, anomalies=counts, evidence=evidence, consistency=consistency, omitted=omitted
    )


def _listed(counts: dict[str, int], names: list[str]) -> str:
    return ", ".join(f"{name} ({counts[name]})" for name in names)


def _evidence(
    txns: Txns, anomalies: Anomalies, cycles: Cycles, explain: Explainer, counts: dict[str, int]
) -> tuple[Evidence, ...]:
    evidence: list[Evidence] = []
    for name in counts:
        evidence += anomalies.cases.get(name, [])
        evidence += [explain_cycle(txns, cycle, explain) for cycle in cycles.witnesses.get(name, [])]
    return tuple(evidence)


def explain_cycle(txns: Txns, cycle: CycleWitness, explain: Explainer) -> Evidence:
    """Return a cycle as evidence, with its transactions named T1, T2, … and the reason for each edge."""
    members = [txn for txn, _ in cycle.steps]
    names = {txn: f"T{number}" for number, txn in enumerate(members, 1)}
    sentences: list[str] = []
    steps: list[JSON] = []
    for place, (a, kind) in enumerate(cycle.steps):
        b = members[(place + 1) % len(members)]
        details: dict[str, JSON] = {}
        if kind == PROCESS:
            text = f"process {int(txns.process[a])} ran {{a}} before {{b}}"
        elif kind == REALTIME:
            text = "{a} was acknowledged before {b} was invoked"
        else:
            reason = explain(a, b, RW if kind & RW else kind)
            text, details = reason.text, reason.details
        label = "rw" if kind & RW else KIND_NAMES[kind]
        # Not str.format(), because the values in the text may contain braces.
        sentence = text.replace("{a}", names[a]).replace("{b}", names[b])
        sentences.append(sentence)
        steps.append({"from": names[a], "to": names[b], "type": label, "why": sentence, **details})
    message = f"{cycle.name}: {'; '.join(sentences)}; these dependencies form a cycle"
    return Evidence(
        message,
        ops=tuple(int(txns.op[txn]) for txn in members),
        details={
            "anomaly": cycle.name,
            "transactions": {names[txn]: show(txns, txn) for txn in members},
            "steps": steps,
        },
    )
