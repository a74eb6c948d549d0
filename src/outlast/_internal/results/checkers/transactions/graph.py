"""Dependency graphs of transactions, stored as arrays of edges.

Nodes 0 … n − 1 are transactions, and the remaining nodes are auxiliary. A *barrier* represents a moment in
real time, and a *relay* represents a set of transactions. They keep the size of the graph linear in the
history where direct edges would be quadratic. The edge from a transaction to an auxiliary node has the kind
of the dependency, and the edges that leave an auxiliary node have the kind STEP.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

import numpy as np
import numpy.typing as npt

from outlast._internal.results.checkers.transactions.consistency import VARIANTS
from outlast._internal.results.history.op import I64, Outcome
from outlast._internal.results.history.txn import Txns

WW: Final = 1
"""The edge kind for write-write: the later transaction overwrote what the earlier one wrote."""
WR: Final = 2
"""The edge kind for write-read: the later transaction read what the earlier one wrote."""
RW: Final = 4
"""The edge kind for an anti-dependency: the later transaction overwrote what the earlier one read."""
PROCESS: Final = 8
"""The edge kind for session order: the same client ran the later transaction after the earlier one."""
REALTIME: Final = 16
"""The edge kind for real time: the earlier transaction was acknowledged before the later one was invoked."""
STEP: Final = 32
"""The kind of an edge from an auxiliary node, which continues the dependency that led to that node."""

_FEW: Final = 48
"""The largest graph, in nodes, that is processed without scipy, whose set-up cost dominates for small graphs."""

KIND_NAMES: Final = {WW: "ww", WR: "wr", RW: "rw", PROCESS: "process", REALTIME: "realtime"}
VARIANT_KINDS: Final = dict(zip(VARIANTS, (0, PROCESS, REALTIME), strict=True))

I32Array = npt.NDArray[np.int32]
U8Array = npt.NDArray[np.uint8]


@dataclass(frozen=True, slots=True)
class Graph:
    """A graph whose edge i goes from ``src[i]`` to ``dst[i]``.

    Attributes:
        n_txns: The number of transactions.
        n_nodes: The number of nodes, including auxiliary ones.
        kind: The kind of each edge, as a bit mask. For example, RW | REALTIME is an anti-dependency (RW) whose
            inference relies on the real-time order of transactions.
    """

    n_txns: int
    n_nodes: int
    src: I32Array
    dst: I32Array
    kind: U8Array

    def only(self, kinds: int) -> Graph:
        """Return the subgraph of the edges whose kind has no bits outside ``kinds``."""
        keep = (self.kind & ~np.uint8(kinds)) == 0
        return Graph(self.n_txns, self.n_nodes, self.src[keep], self.dst[keep], self.kind[keep])


@dataclass(slots=True)
class GraphBuilder:
    """Collects edges and builds a ``Graph`` from them."""

    n_txns: int
    n_nodes: int = -1
    _src: list[I32Array] = field(default_factory=list)
    _dst: list[I32Array] = field(default_factory=list)
    _kind: list[U8Array] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.n_nodes = self.n_txns

    def nodes(self, count: int) -> int:
        """Add auxiliary nodes, and return the number of the first."""
        self.n_nodes += count
        return self.n_nodes - count

    def add(self, src: npt.ArrayLike, dst: npt.ArrayLike, kind: int) -> None:
        """Add edges; those from a node to itself are dropped."""
        source, target = np.asarray(src, dtype=np.int32), np.asarray(dst, dtype=np.int32)
        keep = source != target
        self._src.append(source[keep])
        self._dst.append(target[keep])
        self._kind.append(np.full(int(keep.sum()), kind, dtype=np.uint8))

    def add_all_pairs(self, src: list[int], dst: list[int], kind: int) -> None:
        """Connect each node in ``src`` to each node in ``dst`` except itself, using O(len(src) + len(dst)) edges.

        The edges pass through two chains of auxiliary nodes, called relays. Prefix relay i reaches dst[0 … i],
        and suffix relay i reaches dst[i …]. A source that is itself dst[i] is connected to the prefix before i
        and the suffix after i. ``dst`` must not contain duplicates.
        """
        if len(src) * len(dst) <= 4 * (len(src) + len(dst)):
            self.add(np.repeat(src, len(dst)), np.tile(dst, len(src)), kind)
            return
        m = len(dst)
        prefix, suffix = self.nodes(m), self.nodes(m)
        steps = np.arange(m)
        self.add(prefix + steps, dst, STEP)
        self.add(suffix + steps, dst, STEP)
        self.add(prefix + steps[1:], prefix + steps[:-1], STEP)
        self.add(suffix + steps[:-1], suffix + steps[1:], STEP)
        place = {txn: index for index, txn in enumerate(dst)}
        edges: list[tuple[int, int]] = []
        for source in set(src):
            index = place.get(source)
            if index is None:
                edges.append((source, prefix + m - 1))
                continue
            if index > 0:
                edges.append((source, prefix + index - 1))
            if index < m - 1:
                edges.append((source, suffix + index + 1))
        if edges:
            sources, relays = zip(*edges, strict=True)
            self.add(sources, relays, kind)

    def graph(self) -> Graph:
        # Replace each list of chunks with its concatenation, so that the edges are not held in memory twice.
        self._src[:] = [np.concatenate([np.zeros(0, np.int32), *self._src])]
        self._dst[:] = [np.concatenate([np.zeros(0, np.int32), *self._dst])]
        self._kind[:] = [np.concatenate([np.zeros(0, np.uint8), *self._kind])]
        return Graph(self.n_txns, self.n_nodes, self._src[0], self._dst[0], self._kind[0])


def process_order(txns: Txns) -> tuple[I64, I64]:
    """Return the edges of session order as two arrays, (earlier, later).

    Each transaction that did not definitely fail follows the previous acknowledged transaction of its process.

    An unacknowledged transaction may take effect at any later time, so nothing is ordered after it. O(n log n).
    """
    possible = np.flatnonzero((txns.outcome != int(Outcome.FAIL)) & (txns.process >= 0))
    order = possible[np.lexsort((txns.invoke_pos[possible], txns.process[possible]))]
    acked = txns.outcome[order] == int(Outcome.OK)
    last = np.maximum.accumulate(np.where(acked, np.arange(len(order)), -1))
    before, after = last[:-1], np.arange(1, len(order))
    same = (before >= 0) & (txns.process[order[before]] == txns.process[order[1:]])
    return order[before[same]], order[after[same]]


def add_process_order(builder: GraphBuilder, txns: Txns) -> None:
    """Order the transactions of each process. O(n log n)."""
    builder.add(*process_order(txns), PROCESS)


def add_real_time(builder: GraphBuilder, txns: Txns) -> None:
    """Order each acknowledged transaction before all those that were invoked after its acknowledgement.

    Consecutive completions with no invocation between them share an auxiliary node, called a barrier, and the
    barriers form a chain. This adds at most 3n edges. O(n log n).
    """
    acked = np.flatnonzero(txns.outcome == int(Outcome.OK))
    possible = np.flatnonzero(txns.outcome != int(Outcome.FAIL))
    positions = np.concatenate([txns.complete_pos[acked], txns.invoke_pos[possible]])
    order = np.argsort(positions, kind="stable")
    is_completion = order < len(acked)
    begins = is_completion.copy()
    begins[1:] &= ~is_completion[:-1]
    # For an invocation, this is the last barrier node before it, or −1.
    barrier = np.cumsum(begins) - 1
    count = int(barrier[-1]) + 1 if len(barrier) else 0
    if count == 0:
        return
    first = builder.nodes(count)
    chain = np.arange(first, first + count)
    builder.add(acked[order[is_completion]], first + barrier[is_completion], REALTIME)
    builder.add(chain[:-1], chain[1:], STEP)
    after = ~is_completion & (barrier >= 0)
    builder.add(first + barrier[after], possible[order[after] - len(acked)], STEP)


def components(n_nodes: int, src: I32Array, dst: I32Array) -> I64:
    """Return the strongly connected component of each node. O(nodes + edges) with scipy; small graphs do not use it."""
    if not len(src):
        return np.arange(n_nodes, dtype=np.int64)
    if n_nodes <= _FEW:
        return _few_components(n_nodes, src, dst)

    # Imported late because it takes half a second, and most runs have no transactions.
    from scipy.sparse import csr_matrix
    from scipy.sparse.csgraph import connected_components

    matrix = csr_matrix((np.ones(len(src), dtype=np.bool_), (src, dst)), shape=(n_nodes, n_nodes))
    matrix.data = np.ones(matrix.nnz)  # use float64, because with any other type scipy copies the matrix
    _, labels = connected_components(matrix, directed=True, connection="strong")
    return np.asarray(labels, dtype=np.int64)


def _few_components(n_nodes: int, src: I32Array, dst: I32Array) -> I64:
    """Compute the components by transitive closure, which is faster than scipy for a small graph."""
    reaches = [1 << node for node in range(n_nodes)]  # Bit masks of the reachable nodes.
    sources, targets = src.tolist(), dst.tolist()
    for first, then in zip(sources, targets, strict=True):
        reaches[first] |= 1 << then
    # Only a node with both incoming and outgoing edges can lie on a cycle.
    inner = set(sources).intersection(targets)
    for middle in inner:
        bit, onward = 1 << middle, reaches[middle]
        for node in inner:
            if reaches[node] & bit:
                reaches[node] |= onward
    labels: dict[int, int] = {}  # two nodes reach each other exactly when they reach the same nodes
    return np.array([labels.setdefault(mask, node) for node, mask in enumerate(reaches)], dtype=np.int64)


def cyclic_part(graph: Graph) -> tuple[Graph, I64]:
    """Return the edges that lie on some cycle, and each node's component, −1 for nodes on no cycle."""
    labels = components(graph.n_nodes, graph.src, graph.dst)
    cyclic = np.bincount(labels, minlength=1) > 1
    keep = cyclic[labels][graph.src]
    keep[keep] = labels[graph.src[keep]] == labels[graph.dst[keep]]
    inner = Graph(graph.n_txns, graph.n_nodes, graph.src[keep], graph.dst[keep], graph.kind[keep])
    return inner, np.where(cyclic[labels], labels, -1)
