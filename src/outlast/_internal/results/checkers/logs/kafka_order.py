"""Finds polls that returned a message before it could have been sent, by real time or by the order of other polls.

The operations form a graph with an edge from each sender to its readers. A topological sort finds the cycles. A pass in
reverse order then finds, for each operation, the earliest time at which one of its dependents completed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from outlast._internal.results.history.op import NEVER, Ops


def reads_from_the_future(
    ops: Ops, edges: set[tuple[int, int]]
) -> Iterator[tuple[str, str, tuple[int, ...]]]:
    """Yield the ``G1c`` and ``G1c-realtime`` anomalies. O(n + edges).

    ``G1c`` is a cycle of operations that polled each other's messages. In ``G1c-realtime``, operation B depends on
    operation A, but B completed before A began. Every longer cycle through real-time edges contains one of these
    anomalies.

    Args:
        edges: Pairs of (operation that sent a message, operation that polled it).
    """
    polled_by: dict[int, list[int]] = defaultdict(list)
    due: dict[int, int] = defaultdict(int)
    for sender, reader in edges:
        if sender != reader:
            polled_by[sender].append(reader)
            due[reader] += 1
    nodes = set(polled_by) | set(due)
    order = [node for node in nodes if not due[node]]
    for node in order:  # Kahn's algorithm: a reader is appended once all its senders are in the list.
        for reader in polled_by[node]:
            due[reader] -= 1
            if not due[reader]:
                order.append(reader)
    circle = sorted(nodes - set(order))
    if circle:
        message = (
            f"{len(circle)} operations are part of, or depend on, a cycle of operations that polled each other's "
            "messages"
        )
        yield "G1c", message, tuple(circle[:8])
    soonest: dict[int, tuple[int, int]] = {}
    for node in reversed(order):
        ends = [(int(ops.complete_pos[reader]), reader) for reader in polled_by[node]]
        ends += [soonest[reader] for reader in polled_by[node] if reader in soonest]
        end, op = soonest[node] = min(ends, default=(int(NEVER), node))
        if end < int(ops.invoke_pos[node]):
            yield (
                "G1c-realtime",
                f"op {op} depends on op {node}, but completed before op {node} began",
                (node, op),
            )
