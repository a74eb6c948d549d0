"""Derives the dependencies between transactions that write and read registers.

Each non-nil value is written once per key, so a read identifies its write (wr). The order of a key's values (the
version order) can be inferred only in part, by these rules:

- The initial nil comes before every value.
- If a transaction reads one value of a key and then writes another, the second comes after the first.
- At levels that require real-time order, a write that was acknowledged before another was invoked comes
  first. The same holds within each process at levels that require session order (see
  ``consistency.INFERRED``).

version_order_check.py then checks whether the remaining versions can be ordered at all.

Source: Elle, rw_register.clj (initial state, wfr-keys). Elle's linearizable-keys option also infers version
order from the timing of reads. That rule is left out here, because the real-time edges between transactions find
the same stale reads and give a better counterexample.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

import numpy as np

from outlast._internal.results.checkers.transactions.graph import (
    RW,
    VARIANT_KINDS,
    WR,
    GraphBuilder,
    components,
)
from outlast._internal.results.checkers.transactions.observed import Anomalies, Reason, case, show
from outlast._internal.results.history.op import NONE, Mask, Outcome
from outlast._internal.results.history.txn import Txns

_FEW_PAIRS = 64
"""The largest number of (reader, later writer) pairs of one version that are connected by direct edges.

Above this number, the dependency graph may link the readers to the writers through auxiliary nodes, which avoids
a quadratic number of edges.
"""

Version = tuple[int, int]
"""A version, as (key, value). A nil (unset) value is stored as the sentinel ``NONE``."""


@dataclass(slots=True)
class RegisterHistory:
    """A history of transactions on registers, indexed by version. A version is a (key, value) pair.

    Attributes:
        writer: For each version, the transaction whose last write of the key produced that version.
        overwritten: The writer of each version that was overwritten later in the same transaction.
        aborted: The writer of each version whose transaction failed.
        readers: For each version, the transactions whose first access to the key was a read of that version.
        reads: The distinct (transaction, version) pairs that were read, except by failed transactions or future reads.
        internal: The (transaction, read, expected value) of each acknowledged transaction's first self-contradiction.
        future: The (transaction, read) of reads that returned a value that their transaction wrote later.
        moved: The (transaction, read) of transactions that read two versions of a key before writing it.
        updates: For each version, the (transaction, new value) of the acknowledged transactions whose last read
            before writing the key returned that version.
        writers: For each key, the transactions that may have written it.
        nil_writers: For each key, the transactions whose last write of it was nil.
        nil_reads: The acknowledged first reads of nil on keys to which nil was also written, as (transaction, key,
            whether the transaction later wrote the key). Such a read may have seen any of those writes, or none.
        duplicate: The first write to repeat a non-nil value of its key, as (micro-operation, transaction), or None.
    """

    txns: Txns
    writer: dict[Version, int] = field(default_factory=dict)
    overwritten: dict[Version, int] = field(default_factory=dict)
    aborted: dict[Version, int] = field(default_factory=dict)
    readers: dict[Version, list[int]] = field(default_factory=lambda: defaultdict(list))
    reads: list[tuple[int, Version]] = field(default_factory=list)
    internal: list[tuple[int, int, int]] = field(default_factory=list)
    future: list[tuple[int, int]] = field(default_factory=list)
    moved: list[tuple[int, int]] = field(default_factory=list)
    updates: dict[Version, list[tuple[int, int]]] = field(default_factory=lambda: defaultdict(list))
    writers: dict[int, list[int]] = field(default_factory=lambda: defaultdict(list))
    nil_writers: dict[int, list[int]] = field(default_factory=lambda: defaultdict(list))
    nil_reads: list[tuple[int, int, bool]] = field(default_factory=list)
    duplicate: tuple[int, int] | None = None

    @classmethod
    def of(cls, txns: Txns) -> RegisterHistory:
        """Build the indexes in one pass over the micro-operations."""
        history = cls(txns)
        starts, outcomes = txns.mop_start.tolist(), txns.outcome.tolist()
        rows = list(
            zip(
                txns.key.tolist(),
                txns.value.tolist(),
                txns.is_write.tolist(),
                txns.known.tolist(),
                strict=True,
            )
        )
        for txn, outcome in enumerate(outcomes):
            history._read(txn, outcome, rows[starts[txn] : starts[txn + 1]], starts[txn])
        for key in history.nil_writers:
            updates = {txn for txn, _ in history.updates.pop((key, NONE), ())}
            for txn in history.readers.pop((key, NONE), ()):
                if outcomes[txn] == int(Outcome.OK):
                    history.nil_reads.append((txn, key, txn in updates))
        return history

    def _read(self, txn: int, outcome: int, rows: list[tuple[int, int, bool, bool]], first: int) -> None:
        failed, acked = outcome == int(Outcome.FAIL), outcome == int(Outcome.OK)
        state: dict[int, int] = {}
        wrote: dict[int, int] = {}
        began: dict[int, int] = {}
        held: dict[int, int] = {}  # The last value read from each key before writing it.
        saw: dict[Version, int] = {}
        moved: dict[int, int] = {}
        contradicts = None
        for place, (key, value, is_write, known) in enumerate(rows):
            version = (key, value)
            if is_write:
                self._write(txn, version, wrote.get(key), first + place, failed=failed)
                if failed:
                    continue
                state[key] = wrote[key] = value
                if version in saw and value != NONE:
                    self.future.append((txn, saw.pop(version)))
                    if began.get(key) == value:
                        del began[key]
            elif known and not failed:
                if contradicts is None and key in state and state[key] != value:
                    contradicts = (txn, first + place, state[key])
                if key not in state:
                    began[key] = value
                if key not in wrote:
                    if held.get(key, value) != value:
                        moved[key] = first + place
                    held[key] = value
                saw[version] = first + place
                state[key] = value
        self.reads += ((txn, version) for version in saw)
        for version in began.items():
            self.readers[version].append(txn)
        for key, value in wrote.items():
            self.writers[key].append(txn)
            if value == NONE:
                self.nil_writers[key].append(txn)
            if acked and key in began:
                self.updates[key, held[key]].append((txn, value))
            if acked and key in moved:
                self.moved.append((txn, moved[key]))
        if contradicts is not None and acked:
            self.internal.append(contradicts)

    def _write(self, txn: int, version: Version, before: int | None, mop: int, *, failed: bool) -> None:
        """Record a write. ``before`` is the value that the same transaction last wrote to the key, or None."""
        key, value = version
        if not failed and before is not None and before != NONE:
            self.overwritten[key, before] = txn
            self.writer.pop((key, before), None)
        if value == NONE:
            return
        if version in self.writer or version in self.overwritten or version in self.aborted:
            self.duplicate = self.duplicate or (mop, txn)
        # Record the write immediately, so that a value that one transaction writes twice is also detected.
        (self.aborted if failed else self.writer)[version] = txn

    def find_direct(self) -> Anomalies:
        """Return the anomalies that need no search for cycles. O(reads)."""
        txns, anomalies = self.txns, Anomalies()
        name, value = txns.key_name, txns.value_name
        acked = txns.outcome == int(Outcome.OK)
        g1a = [(txn, v, self.aborted[v]) for txn, v in self.reads if v in self.aborted and acked[txn]]
        g1b = [
            (txn, v, self.overwritten[v])
            for txn, v in self.reads
            if v in self.overwritten and acked[txn] and self.overwritten[v] != txn
        ]
        for anomaly, cases, why in (
            ("G1a", g1a, "whose transaction failed"),
            ("G1b", g1b, "which its writer later overwrote in the same transaction"),
        ):
            for txn, v, by in anomalies.count(anomaly, cases):
                message = f"a read of {name(v[0])} returned {value(v[1])}, {why}: {show(txns, by)}"
                anomalies.add_example(case(anomaly, txns, (txn, by), message))
        for txn, mop, due in anomalies.count("internal", self.internal):
            message = (
                f"a read of {name(int(txns.key[mop]))} returned {value(int(txns.value[mop]))}, but the "
                f"transaction itself had read or written {value(due)}"
            )
            anomalies.add_example(case("internal", txns, (txn,), message))
        self._add_strange_reads(anomalies, acked)
        lost = [(v, group) for v, group in self.updates.items() if len(group) > 1]
        for v, group in anomalies.count("lost-update", lost):
            message = (
                f"{len(group)} transactions read {name(v[0])} = {value(v[1])} and then wrote it, so all but one "
                "overwrote an update that they had not seen"
            )
            anomalies.add_example(case("lost-update", txns, [txn for txn, _ in group], message))
        return anomalies

    def _add_strange_reads(self, anomalies: Anomalies, acked: Mask) -> None:
        """Record the garbage-read, G-cursor and future-read anomalies."""
        txns = self.txns
        name, value = txns.key_name, txns.value_name
        garbage = {
            v: txn
            for txn, v in self.reads
            if v[1] != NONE
            and acked[txn]
            and v not in self.writer
            and v not in self.overwritten
            and v not in self.aborted
        }
        for v, txn in anomalies.count("garbage-read", garbage.items()):
            message = f"a read of {name(v[0])} returned {value(v[1])}, which was never written"
            anomalies.add_example(case("garbage-read", txns, (txn,), message))
        for txn, mop in anomalies.count("G-cursor", self.moved):
            message = (
                f"a transaction read {name(int(txns.key[mop]))} again before writing it and got "
                f"{value(int(txns.value[mop]))}, so another transaction wrote it in between"
            )
            anomalies.add_example(case("G-cursor", txns, (txn,), message))
        future = [(txn, mop) for txn, mop in self.future if acked[txn]]
        for txn, mop in anomalies.count("future-read", future):
            message = (
                f"a read of {name(int(txns.key[mop]))} returned {value(int(txns.value[mop]))}, which the "
                "transaction itself only writes later"
            )
            anomalies.add_example(case("future-read", txns, (txn,), message))

    def add_dependencies(self, builder: GraphBuilder, anomalies: Anomalies, inferred: str = "") -> None:
        """Add the dependency edges, and record a cyclic-versions anomaly for each cycle in the version order.

        Args:
            inferred: ``-process`` or ``-realtime`` if the versions must also follow that order, or else "".
        """
        pairs = [(self.writer[v], txn) for txn, v in self.reads if v in self.writer]
        if pairs:
            writers, readers = zip(*pairs, strict=True)
            builder.add(writers, readers, WR)
        order = self._version_order()
        self._note_cyclic(order, anomalies)
        self._add_order(builder, order, 0)
        self._add_initial(builder)
        if inferred and len(self.txns) and self.txns.complete_pos.min() > self.txns.invoke_pos.max():
            inferred = "-process"  # All transactions overlap, so only process order is known.
        if inferred:
            self._add_order(builder, self._write_order(inferred), VARIANT_KINDS[inferred])

    def _version_order(self) -> list[tuple[Version, Version]]:
        """Return (earlier, later) versions, where one transaction read the earlier and wrote the later."""
        return [
            (v, (v[0], value))
            for v, group in self.updates.items()
            for _, value in group
            if v[1] != NONE and value not in (NONE, v[1])
        ]

    def _write_order(self, inferred: str) -> list[tuple[Version, Version]]:
        """Return the (earlier, later) pairs of versions that real-time order or process order implies.

        Pairs that follow by transitivity are left out, as in Elle's realtime-graph. For example, if write A precedes B
        and B precedes C, the pair (A, C) is left out.
        """
        by_key: dict[tuple[int, int], list[tuple[int, bool, int]]] = defaultdict(list)
        txns = self.txns
        processes = txns.process.tolist() if inferred == "-process" else [0] * len(txns)
        begins = txns.invoke_pos.tolist()
        # A client's transactions are sequential, even if their recorded times overlap.
        ends = begins if inferred == "-process" else txns.complete_pos.tolist()
        acked = (txns.outcome == int(Outcome.OK)).tolist()
        for (key, value), txn in self.writer.items():
            by_key[key, processes[txn]].append((begins[txn], False, value))
            if acked[txn]:
                by_key[key, processes[txn]].append((ends[txn], True, value))
        order: list[tuple[Version, Version]] = []
        for (key, _), events in by_key.items():
            newest: set[int] = set()
            before: dict[int, frozenset[int]] = {}
            for _, is_end, value in sorted(events):
                if is_end:
                    newest -= before[value]
                    newest.add(value)
                else:
                    before[value] = frozenset(newest)
                    order += [((key, earlier), (key, value)) for earlier in newest]
        return order

    def _note_cyclic(self, order: list[tuple[Version, Version]], anomalies: Anomalies) -> None:
        if not order:
            return
        codes: dict[Version, int] = {}
        edges = np.array(
            [[codes.setdefault(a, len(codes)), codes.setdefault(b, len(codes))] for a, b in order],
            dtype=np.int32,
        )
        labels = components(len(codes), edges[:, 0], edges[:, 1])
        cyclic = np.flatnonzero(np.bincount(labels) > 1).tolist()
        members = {label: [v for v, code in codes.items() if labels[code] == label] for label in cyclic[:8]}
        anomalies.add(
            "cyclic-versions",
            len(cyclic),
            (
                case(
                    "cyclic-versions",
                    self.txns,
                    [self.writer[v] for v in versions if v in self.writer],
                    f"the versions {', '.join(self.txns.value_name(v[1]) for v in versions)} of "
                    f"{self.txns.key_name(versions[0][0])} form a cycle",
                )
                for versions in members.values()
            ),
        )

    def _add_order(self, builder: GraphBuilder, order: Iterable[tuple[Version, Version]], extra: int) -> None:
        successors: dict[Version, list[int]] = defaultdict(list)
        for earlier, later in order:
            if later in self.writer:
                successors[earlier].append(self.writer[later])
        sources: list[int] = []
        targets: list[int] = []
        for earlier, later_txns in successors.items():
            readers = self.readers.get(earlier, ())
            if len(readers) * len(later_txns) <= _FEW_PAIRS:
                for reader in readers:
                    sources += [reader] * len(later_txns)
                    targets += later_txns
            else:
                # Add only rw edges. If the later writer read the earlier version, a wr edge already orders the two
                # writers, so they need no ww edge.
                builder.add_all_pairs(list(readers), sorted(set(later_txns)), RW | extra)
        builder.add(sources, targets, RW | extra)

    def _add_initial(self, builder: GraphBuilder) -> None:
        """Order each transaction that read nil before all transactions that wrote the key."""
        by_key: dict[int, set[int]] = defaultdict(set)
        for (key, _), txn in self.writer.items():
            by_key[key].add(txn)
        for (key, value), readers in self.readers.items():
            if value == NONE and by_key[key]:
                builder.add_all_pairs(readers, sorted(by_key[key]), RW)

    def explain(self, a: int, b: int, kind: int) -> Reason:
        """Return why transaction a comes before b by a dependency of this kind."""
        name, value = self.txns.key_name, self.txns.value_name
        wrote_a = {v[0]: v[1] for v in self._versions(a, True)}
        wrote_b = {v[0]: v[1] for v in self._versions(b, True)}
        for key, saw in self._versions(b, False) if kind == WR else ():
            if wrote_a.get(key) == saw:
                return Reason(
                    f"{{b}} read {{a}}'s {name(key)} = {value(saw)}", {"key": name(key), "value": value(saw)}
                )
        earlier = self._versions(a, False) if kind == RW else wrote_a.items()
        verb = "read" if kind == RW else "wrote"
        for key, before in earlier:
            if key in wrote_b and wrote_b[key] != before:
                return Reason(
                    f"{{a}} {verb} {name(key)} = {value(before)}, and {{b}} wrote {value(wrote_b[key])} "
                    "after it",
                    {"key": name(key), "value": value(before), "next": value(wrote_b[key])},
                )
        return Reason("{b} depends on {a}", {})

    def _versions(self, txn: int, writes: bool) -> list[Version]:
        txns = self.txns
        return [
            (int(txns.key[mop]), int(txns.value[mop]))
            for mop in range(int(txns.mop_start[txn]), int(txns.mop_start[txn + 1]))
            if bool(txns.is_write[mop]) is writes
        ]
