"""Brute-force definitions of the isolation levels. They try every order, and share no code with the checkers.

An unacknowledged transaction is tried both as committed and as aborted, and it precedes nothing.

Sources: Adya (1999) for PL-1, PL-2 and PL-CS; Papadimitriou (JACM 1979) for serializability; Berenson et al. (SIGMOD
1995) for snapshots and first committer wins, which may be old, as in generalized snapshot isolation; Biswas and Enea
(OOPSLA 2019) for read atomic and causal; Lipton and Sandberg (1988) for PRAM.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from itertools import combinations, permutations, product

NOBODY = -1
NIL = "null"
Value = str | tuple[str, ...]
State = dict[str, Value]
Edges = set[tuple[int, int]]
Orders = dict[str, tuple[int, ...]]
"""By key, its writers in the order of their versions."""


@dataclass(frozen=True)
class Txn:
    """One transaction.

    Attributes:
        mops: Its (f, key, value) triples, all as JSON text. The result of a list read is a tuple.
        begin, end: Positions in the history.
        outcome: ok, info or fail.
    """

    mops: tuple[tuple[str, str, Value], ...]
    process: int
    begin: int
    end: int
    outcome: str

    @cached_property
    def writes(self) -> dict[str, list[str]]:
        """What it wrote, by key."""
        found: dict[str, list[str]] = {}
        for f, key, value in self.mops:
            if f != "r":
                found.setdefault(key, []).append(str(value))
        return found

    @cached_property
    def reads(self) -> list[tuple[int, str, Value]]:
        """What it surely read: (place, key, value)."""
        return [(n, k, v) for n, (f, k, v) in enumerate(self.mops) if f == "r" and self.outcome == "ok"]

    def precedes(self, other: Txn, order: str) -> bool:
        """Whether it precedes ``other`` in the given order: "session", "real" for real time, or "" for none."""
        if self.outcome != "ok" or not order:
            return False
        own = self.process == other.process and self.begin < other.begin
        return own or (order == "real" and self.end < other.begin)


def holds(level: str, txns: list[Txn], *, lists: bool) -> bool | None:
    """Whether a level holds, or None if the level is not defined for this history."""
    order = "session" if level.startswith("strong-session-") else "real" if level.startswith("str") else ""
    if level in ("read-atomic", "causal", "pram"):
        order = "session"
    if _from_nowhere(txns, lists):
        return False
    if level.endswith("read-uncommitted"):
        return _no_write_cycle(txns, order) if lists else True
    return any(_holds(level, _Tried(txns, happened, order, lists)) for happened in _happened(txns))


def _holds(level: str, tried: _Tried) -> bool:
    if level == "pram":
        processes = {txn.process for txn in tried.txns}
        return all(tried.serial(process) for process in processes)
    if level.endswith("snapshot-isolation"):
        return tried.snapshots()
    if level.endswith("serializable") or level == "repeatable-read":
        return tried.serial()
    if level in ("read-atomic", "causal"):
        return tried.seen_whole(causal=level == "causal")
    return tried.committed_reads(cursor=level == "cursor-stability")


def _happened(txns: list[Txn]) -> Iterator[list[int]]:
    acked = [n for n, txn in enumerate(txns) if txn.outcome == "ok"]
    open_ = [n for n, txn in enumerate(txns) if txn.outcome == "info" and txn.writes]
    for count in range(len(open_) + 1):
        for chosen in combinations(open_, count):
            yield sorted([*acked, *chosen])


def _from_nowhere(txns: list[Txn], lists: bool) -> bool:
    """Whether a read returns a value that was never written, or an element twice."""
    written = {(key, value) for txn in txns for key, values in txn.writes.items() for value in values}
    for txn in txns:
        for _, key, value in txn.reads:
            shown = value if lists else () if value == NIL else (value,)
            if len(set(shown)) < len(shown) or any((key, each) not in written for each in shown):
                return True
    return False


@dataclass
class _Tried:
    """A history with one assumption about which transactions committed. ``order`` is as in Txn.precedes."""

    txns: list[Txn]
    happened: list[int]
    order: str
    lists: bool

    def known(self) -> Edges:
        """The pairs of transactions whose order is certain."""
        return {
            (a, b)
            for a, b in permutations(self.happened, 2)
            if self.txns[a].precedes(self.txns[b], self.order)
        }

    def could_read(self, txn: Txn, state: State) -> bool:
        """Whether a transaction that runs alone on a state reads what it read."""
        mine = dict(state)
        for f, key, value in txn.mops:
            if f == "r":
                if txn.outcome == "ok" and mine.get(key, () if self.lists else NIL) != value:
                    return False
            else:
                mine[key] = (*mine.get(key, ()), str(value)) if self.lists else value
        return True

    def after(self, txn: Txn, state: State) -> State:
        """The state once the transaction is committed."""
        new = dict(state)
        for key, values in txn.writes.items():
            new[key] = (*new.get(key, ()), *values) if self.lists else values[-1]
        return new

    def serial(self, process: int | None = None) -> bool:
        """Whether the transactions could have run serially. With ``process``, only that process's reads count."""
        known, dead = self.known(), set[tuple[frozenset[int], str]]()

        def place(done: frozenset[int], state: State) -> bool:
            left = [n for n in self.happened if n not in done]
            if not left:
                return True
            if (done, repr(sorted(state.items()))) in dead:
                return False
            dead.add((done, repr(sorted(state.items()))))
            for number in left:
                txn = self.txns[number]
                counts = process is None or txn.process == process
                if any((other, number) in known for other in left):
                    continue
                if (not counts or self.could_read(txn, state)) and place(
                    done | {number}, self.after(txn, state)
                ):
                    return True
            return False

        return place(frozenset(), {})

    def snapshots(self) -> bool:
        """Whether each could have read a state as it was when it began, no two that wrote one key overlapping."""
        known, dead = self.known(), set[tuple[frozenset[int], str, str]]()

        def place(done: frozenset[int], running: dict[int, frozenset[str]], state: State) -> bool:
            if len(done) == len(self.happened):
                return True
            seen = (
                done,
                repr(sorted((n, sorted(keys)) for n, keys in running.items())),
                repr(sorted(state.items())),
            )
            if seen in dead:
                return False
            dead.add(seen)
            for number, overwritten in running.items():
                txn = self.txns[number]
                keys = frozenset(txn.writes)
                others = {n: each | keys for n, each in running.items() if n != number}
                if not keys & overwritten and place(done | {number}, others, self.after(txn, state)):
                    return True
            for number in self.happened:
                late = any((other, number) in known for other in self.happened if other not in done)
                if number in done or number in running or late:
                    continue
                if self.could_read(self.txns[number], state) and place(
                    done, {**running, number: frozenset()}, state
                ):
                    return True
            return False

        return place(frozenset(), {}, {})

    def version_orders(self) -> Iterator[Orders]:
        """Every order of each key's writers."""
        writers: dict[str, list[int]] = {}
        for number in self.happened:
            for key in self.txns[number].writes:
                writers.setdefault(key, []).append(number)
        for orders in product(*(permutations(each) for each in writers.values())):
            yield dict(zip(writers, orders, strict=True))

    def sources(self, versions: Orders) -> Iterator[list[tuple[int, int, str, int]]]:
        """Yield every assignment of writers to the reads, as (reader, place, key, writer).

        A read sees either another transaction's last write of the key, or an earlier write of its own.
        """
        reads = [(number, *read) for number in self.happened for read in self.txns[number].reads]
        found = [
            [(reader, place, key, writer) for writer in self._writers(reader, place, key, value, versions)]
            for reader, place, key, value in reads
        ]
        yield from (list(each) for each in product(*found))

    def _writers(self, reader: int, place: int, key: str, value: Value, versions: Orders) -> Iterator[int]:
        before = [str(v) for f, k, v in self.txns[reader].mops[:place] if f != "r" and k == key]
        held: tuple[str, ...] = ()
        if value == (() if self.lists else NIL):
            yield NOBODY
        for writer in versions.get(key, ()):
            wrote = self.txns[writer].writes[key]
            ends = range(1, len(before) + 1) if writer == reader else (len(wrote),)
            if any(value == ((*held, *wrote[:end]) if self.lists else wrote[end - 1]) for end in ends):
                yield writer
            held += tuple(wrote)

    def committed_reads(self, *, cursor: bool) -> bool:
        """PL-2: no cycle of writes and reads of what was written last. cursor: PL-CS, nothing written between a read
        and its reader's first write of the key."""
        for versions in self.version_orders():
            written = {pair for order in versions.values() for pair in combinations(order, 2)}
            for sources in self.sources(versions):
                read = {
                    (writer, reader) for reader, _, _, writer in sources if writer not in (reader, NOBODY)
                }
                if acyclic(written | read | self.known()) and not (
                    cursor and any(self._overtaken(source, versions) for source in sources)
                ):
                    return True
        return False

    def _overtaken(self, source: tuple[int, int, str, int], versions: Orders) -> bool:
        reader, place, key, writer = source
        mops = self.txns[reader].mops
        if key not in self.txns[reader].writes or any(f != "r" and k == key for f, k, _ in mops[:place]):
            return False
        at = versions[key].index(reader)
        return writer != (versions[key][at - 1] if at else NOBODY)

    def seen_whole(self, *, causal: bool) -> bool:
        """Check read atomic or causal: in some order, no reader misses a write of a writer that it has seen."""
        if not all(self._agrees_with_itself(self.txns[number]) for number in self.happened):
            return False
        known = self.known()
        for order in permutations(self.happened):
            place = {number: at for at, number in enumerate(order)}
            if any(place[a] > place[b] for a, b in known):
                continue
            keys = {key for number in order for key in self.txns[number].writes}
            versions = {key: tuple(n for n in order if key in self.txns[n].writes) for key in keys}
            for sources in self.sources(versions):
                read = {base for source in sources if (base := self._base(source, versions)) is not None}
                seen = known | {(writer, reader) for reader, _, writer in read if writer != NOBODY}
                if any(place[a] > place[b] for a, b in seen):
                    continue
                for _ in order if causal else ():
                    seen |= {(a, d) for a, b in seen for c, d in seen if b == c}
                place[NOBODY] = -1
                missed = (
                    key in self.txns[other].writes and place[other] > place[writer]
                    for reader, key, writer in read
                    for other, by in seen
                    if by == reader
                )
                if not any(missed):
                    return True
        return False

    def _base(self, source: tuple[int, int, str, int], versions: Orders) -> tuple[int, str, int] | None:
        """Return (reader, key, writer) for the other transaction's version that a read depends on.

        A read of the reader's own append depends on the version before it.
        """
        reader, _, key, writer = source
        if writer != reader:
            return reader, key, writer
        at = versions[key].index(reader)
        return (reader, key, versions[key][at - 1] if at else NOBODY) if self.lists else None

    def _agrees_with_itself(self, txn: Txn) -> bool:
        """Whether one state that nobody else changes explains all that it read."""
        first: State = {}
        for place, key, value in reversed(txn.reads):
            own = sum(f != "r" and k == key for f, k, _ in txn.mops[:place])
            if self.lists:
                first[key] = value[: max(len(value) - own, 0)]
            elif not own:
                first[key] = value
        return self.could_read(txn, first)


def _no_write_cycle(txns: list[Txn], order: str) -> bool | None:
    """Check PL-1 for lists: there is no write cycle, and each transaction's own writes are in order.

    Returns None if no single list explains all reads, because uncommitted appends may have been rolled back.
    """
    reads = [(key, value) for txn in txns for _, key, value in txn.reads]
    for txn in txns:
        for key, values in txn.writes.items() if txn.outcome != "fail" else ():
            for mine in ([each for each in value if each in values] for k, value in reads if k == key):
                if mine != values[: len(mine)]:
                    return False
    if any(k == key and a[: len(b)] != b[: len(a)] for k, a in reads for key, b in reads):
        return None
    shown = {(key, each) for key, value in reads for each in value}
    seen = {
        n for n, txn in enumerate(txns) if any((k, v) in shown for k, vs in txn.writes.items() for v in vs)
    }
    for happened in _happened(txns):
        if any(txns[n].outcome == "info" and n not in happened for n in seen):
            continue
        tried = _Tried(txns, happened, order, lists=True)
        kept = {(key, v) for n in happened for key, values in txns[n].writes.items() for v in values}
        for versions in tried.version_orders():
            full = {key: [v for n in ns for v in txns[n].writes[key]] for key, ns in versions.items()}
            left = [(key, [each for each in value if (key, each) in kept]) for key, value in reads]
            if any(value != full.get(key, [])[: len(value)] for key, value in left):
                continue
            if acyclic({pair for ns in versions.values() for pair in combinations(ns, 2)} | tried.known()):
                return True
    return False


def acyclic(edges: Iterable[tuple[int, int]]) -> bool:
    """Whether there is an order that keeps these edges."""
    left = set(edges)
    while left:
        kept = {(a, b) for a, b in left if b in {first for first, _ in left}}
        if kept == left:
            return False
        left = kept
    return True
