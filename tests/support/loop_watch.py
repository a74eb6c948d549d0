"""Measures stalls of a raftlog node's event loop in CPU time, which a busy machine does not inflate."""

from __future__ import annotations

import re

from raftlog.config import PROFILES
from raftlog.testing.local_cluster import NodeProcess

ELECTION_S = PROFILES["default"]["tick_ms"] * PROFILES["default"]["election_ticks"] / 1000
"""The default election timeout. Every stall must be shorter."""

WATCH = """
import sys, time
from raftlog.node.node import Node
tick, last = Node._tick, []
def watched(self):
    now = time.thread_time(), time.process_time()
    if last and now[1] - last[1] > 0.05:
        print(f"stalled {now[0] - last[0]:.3f} {now[1] - last[1]:.3f}", file=sys.stderr, flush=True)
    last[:] = now
    tick(self)
Node._tick = watched
"""
"""Code to inject into a node. It logs the CPU time of the event loop's thread and of all threads."""


def longest_stall_s(node: NodeProcess, since: int = 0, *, all_threads: bool = False) -> float:
    """Return the longest CPU time between two ticks, or 0 if it is below 50 ms.

    Args:
        since: The position in the node's log from which to search.
        all_threads: Whether to count the other threads too, which may have held the GIL.
    """
    stalls = re.findall(r"^stalled (\S+) (\S+)$", node.log()[since:], re.M)
    return max((float(stall[all_threads]) for stall in stalls), default=0.0)
