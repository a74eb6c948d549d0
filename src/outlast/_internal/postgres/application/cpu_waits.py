"""Measures how much of its time a program loses by waiting for a CPU, in its own threads and on the servers.

The kernel counts the time for which each thread was ready to run but did not. A thread that sleeps, hangs or has died
adds nothing to it. Threads work side by side, so on each host only the one that waited longest counts. A query passes
through the hosts in turn, so their waits add up.
"""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path

from outlast._internal.base.units import NS_PER_S


def read_schedstats(pids: Iterable[int]) -> dict[str, str]:
    """Return the ``schedstat`` file of each thread of some processes, by thread ID."""
    schedstats = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            for thread in Path(f"/proc/{pid}/task").iterdir():
                with contextlib.suppress(OSError):
                    schedstats[thread.name] = (thread / "schedstat").read_bytes().decode()
    return schedstats


class ThreadWaits:
    """Follows the threads of one host from sample to sample."""

    def __init__(self) -> None:
        self._totals_ns: dict[str, int] | None = None

    def longest_wait_ns(self, schedstats: Mapping[str, str | None]) -> int:
        """Return the most that one thread has waited since the previous call. The first call returns 0."""
        earlier_ns = self._totals_ns
        self._totals_ns = {thread: int(text.split()[1]) for thread, text in schedstats.items() if text}
        if earlier_ns is None:
            return 0
        waits_ns = [total_ns - earlier_ns.get(thread, 0) for thread, total_ns in self._totals_ns.items()]
        return max([0, *waits_ns])


class CpuWaits:
    """The waits of all hosts, for each second of the monotonic clock."""

    def __init__(self) -> None:
        self._waited_s: defaultdict[int, float] = defaultdict(float)
        self._sampled_ns: dict[str, int] = {}

    def add(self, host: str, at_ns: int, waited_ns: int) -> None:
        """Spread a wait evenly over the time since the host's previous sample."""
        # The kernel counts a wait when it ends, so it may have begun before that sample.
        since_ns = min(self._sampled_ns.get(host, at_ns), at_ns - waited_ns)
        self._sampled_ns[host] = at_ns
        if not waited_ns:
            return
        share = waited_ns / (at_ns - since_ns)
        for second in range(since_ns // NS_PER_S, at_ns // NS_PER_S + 1):
            overlap_ns = min(at_ns, (second + 1) * NS_PER_S) - max(since_ns, second * NS_PER_S)
            self._waited_s[second] += share * overlap_ns / NS_PER_S

    def shares(self, start_ns: int, end_ns: int) -> tuple[float, ...]:
        """Return the share of each second that was lost, from 0 to 1."""
        seconds = range(start_ns // NS_PER_S, end_ns // NS_PER_S)
        return tuple(round(min(1.0, self._waited_s.get(second, 0.0)), 2) for second in seconds)
