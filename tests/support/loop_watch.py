"""How long a raftlog node's event loop was kept from a tick, in processor time: a busy machine does not lengthen it."""

from __future__ import annotations

import re

from raftlog.config import PROFILES
from raftlog.testing.local_cluster import NodeProcess

ELECTION_S = PROFILES["default"]["tick_ms"] * PROFILES["default"]["election_ticks"] / 1000
"""No stall may be as long as the default election timeout."""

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
"""To be planted in a node. It logs the time of the event loop's thread, and that of all threads."""


def longest_stall_s(node: NodeProcess, since: int = 0, *, all_threads: bool = False) -> float:
    """Return the most processor time between two ticks, 0 for less than 50 ms.

    since: a length of the node's log. all_threads: count those too that may have held the interpreter's lock.
    """
    stalls = re.findall(r"^stalled (\S+) (\S+)$", node.log()[since:], re.M)
    return max((float(stall[all_threads]) for stall in stalls), default=0.0)
