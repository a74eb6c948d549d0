"""Decides whether the writes of each key can be ordered so that a history satisfies its consistency level.

Such an order is called a version order. This module scales to large histories by repairing a guess.

The algorithm guesses an order and searches the resulting dependency graph for cycles. If there are none, the
guess proves that an order exists. Otherwise each cycle becomes a clause, which states that the guesses behind
its edges cannot all be right, and a SAT solver proposes new guesses. If the clauses are unsatisfiable, no
order exists.

If the consistency level does not require real-time order, real time is treated as one more guess. Most databases
preserve real-time order, and assuming it keeps the other guesses close to the truth.

Each round rebuilds the graph. A good first guess needs few rounds, but the worst case is exponential.

Sources: Huang et al., "Efficient Black-box Checking of Snapshot Isolation in Databases" (PolySI, VLDB 2023),
for version order as a SAT problem with acyclicity; Zhang et al., "Viper" (EuroSys 2023), for trying the order
of time first; Clarke et al., "Counterexample-guided abstraction refinement" (CAV 2000), for adding one cycle
at a time.
"""

from __future__ import annotations

import heapq
from collections import defaultdict, deque
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING, Final

import numpy as np

from outlast._internal.base.clock import now_ns
from outlast._internal.results.checkers.transactions.commit_time_estimates import Accesses, last_instants
from outlast._internal.results.checkers.transactions.graph import (
    WR,
    GraphBuilder,
    add_process_order,
    add_real_time,
    components,
)
from outlast._internal.results.checkers.transactions.open_order import OpenOrder
from outlast._internal.results.history.op import I64, Mask, Outcome

if TYPE_CHECKING:
    from pysat.solvers import Solver

_KNOWN: Final = -1
"""The label of an edge that does not depend on a guess.

Other labels identify guesses. A label ``p >= 0`` means that the version at position ``p`` precedes the one at
``p + 1``. A label ``-2 - t`` means that transaction ``t`` respects real time.
"""
_NODES: Final = 300_000
"""The maximum number of graph nodes that one pass of the search for cycles may visit."""


@dataclass(frozen=True, slots=True)
class _Edges:
    """Edges from ``src`` to ``dst``, each labelled with the guess that it depends on."""

    src: I64
    dst: I64
    label: I64

    def __add__(self, other: _Edges) -> _Edges:
        return _Edges(*(np.concatenate(pair) for pair in zip(self.columns, other.columns, strict=True)))

    @property
    def columns(self) -> tuple[I64, I64, I64]:
        return self.src, self.dst, self.label

    def where(self, mask: Mask) -> _Edges:
        """Return the edges that the mask selects."""
        return _Edges(*(column[mask] for column in self.columns))


class GuessedOrder:
    """Searches for a valid version order: an order of each key's writes that causes no forbidden dependency cycle.

    Args:
        accesses: The reads and writes of the transactions that took effect.
        variant: The additional order to respect: "", ``-process`` or ``-realtime``.
        snapshot: Whether cycles with consecutive anti-dependencies are allowed, as in snapshot isolation.

    Attributes:
        members: If there is no valid order, a subset of the transactions that by itself has no valid order.
    """

    def __init__(self, history: OpenOrder, accesses: Accesses, *, variant: str, snapshot: bool) -> None:
        self.members: tuple[int, ...] = ()
        self._accesses = accesses
        self._snapshot = snapshot
        last, stale = last_instants(history, accesses, snapshot=snapshot)
        self._free = stale  # The transactions that are exempt from real-time order.
        txns = history.txns
        # The current guess is a list of all versions, grouped by key, and _at[p] is the version at position p.
        # _follows lists each position p for which the versions at p and p + 1 belong to the same key.
        self._at = np.lexsort(
            (txns.invoke_pos[accesses.writer % len(txns)], last[accesses.writer], accesses.key)
        )
        self._follows = np.flatnonzero(accesses.key[1:] == accesses.key[:-1])
        self._known, self._nodes = _known(history, accesses, variant)
        begins = np.zeros(self._nodes, dtype=np.int64)
        ends = np.full(self._nodes, np.iinfo(np.int64).max, dtype=np.int64)
        acked = np.flatnonzero(txns.outcome == int(Outcome.OK))
        begins[: len(txns)], ends[acked] = txns.invoke_pos, txns.complete_pos[acked]
        into = self._known.src < len(txns)
        barrier = into & (self._known.dst >= len(txns))
        np.maximum.at(begins, self._known.dst[barrier], ends[self._known.src[barrier]])
        self._begins, self._ends = (
            np.tile(begins, 1 + snapshot).tolist(),
            np.tile(ends, 1 + snapshot).tolist(),
        )
        # Maps each guess to its SAT variable, numbered from 1. The key (a, b) is the guess that version a comes
        # before version b. The key (−1, t) is the guess that transaction t respects real time.
        self._guesses: dict[tuple[int, int], int] = {}
        # Each clause, with the transactions of its cycle.
        self._causes: list[tuple[list[int], list[int]]] = []

    def run(self, deadline: int) -> bool | None:
        """Return whether a valid order exists, or None if the deadline, in monotonic nanoseconds, passes first."""
        from pysat.solvers import Solver  # Imported late because most runs have no transactions.

        with Solver("glucose4") as solver:
            while True:
                cyclic = self._cyclic()
                if not len(cyclic.src):
                    return True
                if now_ns() > deadline:
                    return None
                for clause, members in self._contradictions(cyclic):
                    if not clause:
                        self.members = tuple(members)
                        return False
                    self._forbid(solver, clause, members)
                if not self._guess_again(solver):
                    self.members = self._culprits()
                    return False

    def _cyclic(self) -> _Edges:
        """Return the edges that lie on cycles under the current guesses."""
        a, at, follows = self._accesses, self._at, self._follows
        place = np.empty(len(at), dtype=np.int64)
        place[at] = np.arange(len(at))
        writer = a.writer[at]
        overwrites = _Edges(writer[follows], writer[follows + 1], follows)
        overwrites = overwrites.where(overwrites.src < a.n)
        read = place[a.version]
        following = np.minimum(read + 1, len(at) - 1)
        read_then = _Edges(a.reader, writer[following], np.where(writer[read] < a.n, read, _KNOWN))
        read_then = read_then.where(
            (a.key[following] == a.key[read]) & (following > read) & (read_then.src != read_then.dst)
        )
        kept = (self._known.label >= _KNOWN) | ~self._free[np.minimum(-2 - self._known.label, a.n - 1)]
        edges = self._known.where(kept) + overwrites
        nodes = self._nodes
        # Snapshot isolation allows cycles with two consecutive anti-dependencies. To hide those cycles, each
        # anti-dependency leads to a second copy of its target node, and the copy has no outgoing anti-dependencies.
        if self._snapshot:
            again = edges.where(edges.src < a.n)
            edges += _Edges(again.src + nodes, again.dst, again.label)
            edges += _Edges(read_then.src, read_then.dst + nodes, read_then.label)
            nodes *= 2
        else:
            edges += read_then
        labels = components(nodes, edges.src.astype(np.int32), edges.dst.astype(np.int32))
        cyclic = np.bincount(labels) > 1
        return edges.where((labels[edges.src] == labels[edges.dst]) & cyclic[labels[edges.src]])

    def _contradictions(self, edges: _Edges) -> Iterator[tuple[list[int], list[int]]]:
        """Find cycles among ``edges``. For each, yield a SAT clause that forbids it, and the cycle's transactions."""
        after: dict[int, list[tuple[int, int]]] = defaultdict(list)
        for source, target, label in zip(*(column.tolist() for column in edges.columns), strict=True):
            after[source].append((target, label))
        begins = np.array(self._begins)
        back = begins[edges.dst] - begins[edges.src]
        order = np.argsort(back, kind="stable")
        starts = [column[order].tolist() for column in edges.columns]
        used: set[int] = set()
        found = False
        for near in (True, False):
            budget = _NODES
            for source, target, label in zip(*starts, strict=True):
                # After the first cycle, spend about as long on finding more as another round would take. A round
                # rebuilds the graph, so the number of edges estimates its cost.
                if budget <= 0 or (found and _NODES - budget > len(self._known.src) // 2):
                    break
                if (label == _KNOWN and found) or label in used:
                    continue
                until = self._ends[source] if near else np.iinfo(np.int64).max
                way, visited = self._shortest_path(after, target, source, until, budget)
                budget -= visited
                if way is not None:
                    labels = {label, *(each for _, each in way)} - {_KNOWN}
                    used |= labels
                    found = True
                    members = [node % self._nodes for node in (target, *(node for node, _ in way))]
                    yield (
                        [-self._literal(each) for each in labels],
                        [m for m in members if m < self._accesses.n],
                    )
            if found:
                return

    def _shortest_path(
        self, after: dict[int, list[tuple[int, int]]], start: int, goal: int, until: int, most: int
    ) -> tuple[list[tuple[int, int]] | None, int]:
        """Return the shortest path from ``start`` to ``goal`` (None if none was found), and the count of visited nodes.

        The path is a list of (node, label of the edge into it), and excludes the start.

        Args:
            until: A position in the history's sequence of events. Nodes that begin after it are skipped.
            most: The maximum number of nodes to visit.
        """
        begins = self._begins
        came: dict[int, tuple[int, int]] = {start: (start, _KNOWN)}
        queue = deque([start])
        visited = 0
        while queue and goal not in came and visited < most:
            node = queue.popleft()
            visited += 1
            for target, label in after[node]:
                if target not in came and begins[target] <= until:
                    came[target] = (node, label)
                    queue.append(target)
        if goal not in came:
            return None, visited
        way = []
        node = goal
        while node != start:
            before, label = came[node]
            way.append((node, label))
            node = before
        return way[::-1], visited

    def _literal(self, label: int) -> int:
        """Return the SAT literal that is true for the guess with this label."""
        if label < _KNOWN:
            return self._guesses.setdefault((-1, -2 - label), len(self._guesses) + 1)
        return self._ordered(int(self._at[label]), int(self._at[label + 1]))

    def _ordered(self, first: int, then: int) -> int:
        number = self._guesses.setdefault((min(first, then), max(first, then)), len(self._guesses) + 1)
        return number if first < then else -number

    def _forbid(self, solver: Solver, clause: list[int], members: list[int]) -> None:
        self._causes.append((clause, members))
        solver.add_clause(clause)

    def _guess_again(self, solver: Solver) -> bool:
        """Change the guesses to satisfy all clauses, preferring the current ones.

        Return False if that is impossible.
        """
        key, writer = self._accesses.key, self._accesses.writer
        while True:
            place = np.empty(len(self._at), dtype=np.int64)
            place[self._at] = np.arange(len(self._at))
            now = [a >= 0 and bool(place[a] < place[b]) for a, b in self._guesses]
            solver.set_phases([number if holds else -number for number, holds in enumerate(now, 1)])
            timely = {number: b for (a, b), number in self._guesses.items() if a < 0 and not self._free[b]}
            if not solver.solve(assumptions=list(timely)):
                late = [timely[number] for number in solver.get_core() or ()]
                if not late:
                    return False
                self._free[late] = True
                continue
            model = [literal > 0 for literal in solver.get_model()]
            model += now[len(model) :]
            pairs: dict[int, list[tuple[int, int]]] = defaultdict(list)
            for (a, b), holds in zip(self._guesses, model, strict=True):
                if a >= 0:
                    first, then = (a, b) if holds else (b, a)
                    pairs[int(key[a])].append((int(place[first]), int(place[then])))
            at, possible = self._at.copy(), True
            for low, places, circle in (each for of_key in pairs.values() for each in _moved(of_key)):
                if circle:
                    possible = False
                    versions = self._at[circle].tolist()
                    clause = [-self._ordered(a, b) for a, b in pairwise([*versions, versions[0]])]
                    self._forbid(solver, clause, writer[versions].tolist())
                else:
                    at[low : low + len(places)] = self._at[places]
            if possible:
                self._at = at
                return True

    def _culprits(self) -> tuple[int, ...]:
        """Return the transactions of the cycles in an unsatisfiable core of the clauses."""
        from pysat.solvers import Solver

        with Solver("glucose4") as solver:
            chosen = [len(self._guesses) + number for number in range(1, len(self._causes) + 1)]
            for choice, (clause, _) in zip(chosen, self._causes, strict=True):
                solver.add_clause([-choice, *clause])
            solver.solve(assumptions=chosen)
            core = [choice - len(self._guesses) - 1 for choice in solver.get_core() or ()]
        return tuple(sorted({member for place in core for member in self._causes[place][1]}))


def _moved(pairs: list[tuple[int, int]]) -> Iterator[tuple[int, list[int], list[int]]]:
    """Yield the ranges of the current version order that must be rearranged to satisfy ``pairs``.

    A pair (first, then) holds two positions, and requires the version at ``first`` to precede the one at ``then``.

    Each result is (start of the range, its positions in their new order, cycle). ``cycle`` is empty unless the pairs
    contradict each other. In that case, ``cycle`` lists positions that must each precede the next, and the last must
    precede the first.
    """
    stretches: list[list[int]] = []
    for then, first in sorted((then, first) for first, then in pairs if first > then):
        if stretches and then <= stretches[-1][1]:
            stretches[-1][1] = max(stretches[-1][1], first)
        else:
            stretches.append([then, first])
    for low, high in stretches:
        after: dict[int, list[int]] = defaultdict(list)
        before: dict[int, set[int]] = {place: set() for place in range(low, high + 1)}
        for first, then in pairs:
            if low <= first <= high and low <= then <= high:
                after[first].append(then)
                before[then].add(first)
        ready = [place for place, earlier in before.items() if not earlier]
        places = []
        while ready:
            places.append(heapq.heappop(ready))
            for then in after[places[-1]]:
                before[then].discard(places[-1])
                if not before[then]:
                    heapq.heappush(ready, then)
        circle: list[int] = []
        if len(places) <= high - low:
            place = next(place for place, earlier in before.items() if earlier)
            while place not in circle:
                circle.append(place)
                place = next(iter(before[place]))
            circle = circle[circle.index(place) :][::-1]
        yield low, places, circle


def _known(history: OpenOrder, accesses: Accesses, variant: str) -> tuple[_Edges, int]:
    """Return the edges that do not depend on the version order, and the number of nodes.

    If ``variant`` does not require real-time order, the real-time edges are still included, but are labelled as
    guesses that the solver may drop.
    """
    txns, n = history.txns, accesses.n
    builder = GraphBuilder(n)
    builder.add(accesses.earlier, accesses.later, WR)
    if variant:
        add_process_order(builder, txns)
    if variant == "-realtime":
        add_real_time(builder, txns)
    graph = builder.graph()
    known = _Edges(graph.src.astype(np.int64), graph.dst.astype(np.int64), np.full(len(graph.src), _KNOWN))
    if variant == "-realtime":
        return known, graph.n_nodes
    builder = GraphBuilder(n)
    add_process_order(builder, txns)
    add_real_time(builder, txns)
    graph = builder.graph()
    source, target = graph.src.astype(np.int64), graph.dst.astype(np.int64)
    label = np.where(target < n, -2 - target, np.where(source < n, -2 - source, _KNOWN))
    return known + _Edges(source, target, label), graph.n_nodes
