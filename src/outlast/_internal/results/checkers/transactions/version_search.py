"""Searches exhaustively for an order of each register's writes that explains what the transactions read.

A read identifies the write that it saw, but not the order of a register's writes. If transaction R reads a
version that transaction A wrote, then any other writer B of that register comes either before A, or after both A
and R. Whenever one option would create a cycle, the other is forced. This is repeated until nothing new follows,
which is called saturation. The search then branches on a remaining choice, and backtracks if necessary. Saturation
takes polynomial time, and the branching is exponential in the worst case.

Serializability requires that the dependencies have no cycle. Snapshot isolation allows a cycle only if it has two
consecutive anti-dependencies (edges from a reader to the writer of a later version). To model that, each
transaction gets a second node in the graph. Every anti-dependency ends at the writer's second node. No
anti-dependency starts at a second node, so a path cannot follow two anti-dependencies in a row.

Sources: Papadimitriou, "The Serializability of Concurrent Database Updates" (JACM 1979), polygraphs; Biswas
and Enea, "On the Complexity of Checking Transactional Consistency" (OOPSLA 2019); Cerone and Gotsman,
"Analysing Snapshot Isolation" (PODC 2016); Huang et al., "Efficient Black-box Checking of Snapshot Isolation
in Databases" (PolySI, VLDB 2023).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from outlast._internal.base.clock import now_ns

INITIAL = -1
"""The placeholder for the writer of a register's initial value."""


@dataclass(frozen=True, slots=True)
class Read:
    """A read of ``key`` by transaction ``reader``. ``writer`` is the transaction whose value it saw, or INITIAL."""

    reader: int
    key: int
    writer: int


@dataclass(frozen=True, slots=True)
class Conflict:
    """A contradiction: the transaction ``other`` wrote the key of ``read``, and has no valid place in the order.

    ``other`` can come neither before the version that was read nor after the read.
    """

    read: Read
    other: int


@dataclass(slots=True)
class _Order:
    """A transitively closed partial order of nodes.

    Attributes:
        after: For each node, the bit mask of the nodes that come after it.
        before: For each node, the bit mask of the nodes that come before it.
        seen: For each read, a copy of its writer's ``after`` and ``before`` masks and its reader's ``before``
            mask, taken when the search last processed that read. If they are unchanged, the read is skipped.
    """

    after: list[int]
    before: list[int]
    seen: list[tuple[int, int, int]]

    def copy(self) -> _Order:
        return _Order(self.after.copy(), self.before.copy(), self.seen.copy())

    def add(self, first: int, then: int) -> bool:
        """Order ``first`` before ``then`` and update the closure. Return False if that would create a cycle."""
        after, before = self.after, self.before
        if after[first] >> then & 1:
            return True
        if first == then or after[then] >> first & 1:
            return False
        later, earlier = after[then] | 1 << then, before[first] | 1 << first
        for node in _bits(earlier):
            after[node] |= later
        for node in _bits(later):
            before[node] |= earlier
        return True


@dataclass(slots=True)
class VersionSearch:
    """One search for a valid version order.

    Attributes:
        count: The number of transactions, which are numbered from 0.
        writers: For each key, the transactions that wrote it.
        reads: The reads that the order must explain.
        after: For each transaction, the transitively closed bit mask of the transactions known to come after it,
            for example in real time.
        snapshot: Whether cycles with consecutive anti-dependencies are allowed, as in snapshot isolation.
        chain: The (earlier, later) pairs of transactions whose order is known.
        conflict: If there is no valid order, the conflict at which the search ended, if it identified one.
        branches: The number of choices on which the search branched.
    """

    count: int
    writers: dict[int, list[int]]
    reads: list[Read]
    after: list[int]
    snapshot: bool
    chain: list[tuple[int, int]] = field(default_factory=list)
    conflict: Conflict | None = None
    branches: int = 0
    _masks: dict[int, int] = field(default_factory=dict)

    def run(self, deadline: int) -> bool | None:
        """Return whether a valid order exists, or None if the deadline, in monotonic nanoseconds, passes first."""
        self._masks = {key: _mask(members) for key, members in self.writers.items()}
        # Under snapshot isolation, two writers of a register must be ordered even if neither write is read. Add a
        # dummy read of each write to force that.
        if self.snapshot:
            own = [Read(writer, key, writer) for key, members in self.writers.items() for writer in members]
            self.reads = [*self.reads, *own]
        order = self._begin()
        if order is None or not self._saturate(order):
            return False
        waiting: list[tuple[_Order, Read, int, bool]] = []
        while (choice := self._open_choice(order)) is not None:
            if now_ns() > deadline:
                return None
            self.branches += 1
            read, other = choice
            # Transactions are numbered in the order of their invocation. Try that order first.
            first = other < read.writer
            waiting.append((order.copy(), read, other, not first))
            while not (self._put(order, read, other, before=first) and self._saturate(order)):
                if not waiting:
                    self.conflict = Conflict(read, other)
                    return False
                order, read, other, first = waiting.pop()
        self.conflict = None
        return True

    def _begin(self) -> _Order | None:
        """Return the initial order, from ``after``, ``chain`` and the reads, or None if it has a cycle."""
        nodes = 2 * self.count if self.snapshot else self.count
        order = _Order([0] * nodes, [0] * nodes, [(-1, -1, -1)] * len(self.reads))
        for first, later in enumerate(self.after):
            for node in (first, self.count + first) if self.snapshot else (first,):
                order.after[node] |= later
                for then in _bits(later):
                    order.before[then] |= 1 << node
        if not all(self._follows(order, earlier, later) for earlier, later in self.chain):
            return None
        for read in self.reads:
            if read.writer in (INITIAL, read.reader):
                continue
            if not self._follows(order, read.writer, read.reader):
                self.conflict = Conflict(read, read.writer)
                return None
        for read in self.reads:
            if read.writer != INITIAL:
                continue
            for other in self.writers.get(read.key, ()):
                if other != read.reader and not self._overwrites(order, read.reader, other):
                    self.conflict = Conflict(read, other)
                    return None
        return order

    def _follows(self, order: _Order, first: int, then: int) -> bool:
        """Order a transaction after one that it read from or overwrote. Return False if that creates a cycle."""
        if first == then or not order.add(first, then):
            return False
        return not self.snapshot or order.add(self.count + first, then)

    def _overwrites(self, order: _Order, reader: int, writer: int) -> bool:
        """Add an anti-dependency from a reader to the writer of a later version.

        Return False if that creates a cycle.
        """
        return order.add(reader, self.count + writer if self.snapshot else writer)

    def _put(self, order: _Order, read: Read, other: int, *, before: bool) -> bool:
        return self._put_before(order, read, other) if before else self._put_after(order, read, other)

    def _put_before(self, order: _Order, read: Read, other: int) -> bool:
        return self._follows(order, other, read.writer)

    def _put_after(self, order: _Order, read: Read, other: int) -> bool:
        if other != read.reader and not self._overwrites(order, read.reader, other):
            return False
        return self._follows(order, read.writer, other)

    def _saturate(self, order: _Order) -> bool:
        """Add all forced orderings. If they contradict each other, set ``conflict`` and return False."""
        changed = True
        while changed:
            changed = False
            for place, read in enumerate(self.reads):
                if read.writer == INITIAL:
                    continue
                known = self._known(order, read)
                if known == order.seen[place]:
                    continue
                order.seen[place] = known
                changed = True
                for other in _bits(self._after_write(order, read)):
                    if not self._put_after(order, read, other):
                        self.conflict = Conflict(read, other)
                        return False
                for other in _bits(self._before_read(order, read)):
                    if not self._put_before(order, read, other):
                        self.conflict = Conflict(read, other)
                        return False
        return True

    def _known(self, order: _Order, read: Read) -> tuple[int, int, int]:
        return order.after[read.writer], order.before[read.reader], order.before[read.writer]

    def _after_write(self, order: _Order, read: Read) -> int:
        """Return the bit mask of the key's other writers that must come after the version that ``read`` saw."""
        after = order.after[read.writer]
        return (after | after >> self.count if self.snapshot else after) & self._others(read)

    def _before_read(self, order: _Order, read: Read) -> int:
        """Return the bit mask of the key's other writers that cannot come after ``read``."""
        before = order.before[read.reader]
        if self.snapshot:
            before = before >> self.count | order.before[read.writer]
        return before & self._others(read) & ~(1 << read.reader)

    def _others(self, read: Read) -> int:
        everyone = (1 << self.count) - 1
        return self._masks.get(read.key, 0) & everyone & ~(1 << read.writer)

    def _open_choice(self, order: _Order) -> tuple[Read, int] | None:
        """Return the next choice to branch on, or None if nothing is left to decide.

        A choice is a read and another writer of the same key, where that writer is not yet ordered before or after
        the writer whose value the read saw.
        """
        for read in self.reads:
            if read.writer == INITIAL:
                continue
            decided = order.before[read.writer] | order.after[read.writer]
            left = self._others(read) & ~decided
            if left:
                return read, (left & -left).bit_length() - 1
        return None


def _bits(mask: int) -> Iterator[int]:
    while mask:
        low = mask & -mask
        yield low.bit_length() - 1
        mask ^= low


def _mask(members: Iterable[int]) -> int:
    mask = 0
    for member in members:
        mask |= 1 << member
    return mask
