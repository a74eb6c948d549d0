"""Outlast's own delays during a run, and how long Outlast and the cluster had to wait for a CPU."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.units import NS_PER_S

SPAN_NS_MIN: Final = NS_PER_S // 2
"""The shortest period over which CPU pressure is computed. Over a few milliseconds, any machine can look overloaded."""


@dataclass(frozen=True, slots=True)
class Lateness:
    """A run's measurements of the load on its own machine.

    Attributes:
        samples: About one sample per second, as (monotonic ns, CPU pressure in s, CPU steal time in s). Both
            values are cumulative. CPU pressure is the time in which some task waited for a CPU
            (/proc/pressure/cpu). Steal time is the time that the hypervisor gave to other machines, averaged
            over the cores (proc_stat(5)).
        lags: The notable delays of Outlast's event loop, up to a maximum number, as (monotonic ns, delay in s).
        fault_late_s: The longest time by which a fault was injected later than planned. Faults that had to wait for a
            target do not count.
        look_s: The longest time that a server took to answer a probe.
        stalls: Those of ``lags`` in which a load worker or its probe did not run, and so measured nothing.
        disk_stalls: The periods in which the disk of a local lab completed no sync, in the form of ``lags``.
    """

    samples: tuple[tuple[int, float, float], ...] = ()
    lags: tuple[tuple[int, float], ...] = ()
    fault_late_s: float = 0.0
    look_s: float = 0.0
    stalls: tuple[tuple[int, float], ...] = ()
    disk_stalls: tuple[tuple[int, float], ...] = ()

    def stalled_s(self, start_ns: int, end_ns: int) -> float:
        """Return the total length of the workers' stalls that overlap a period."""
        return sum(
            length_s
            for at_ns, length_s in self.stalls
            if start_ns <= at_ns and at_ns - length_s * NS_PER_S <= end_ns
        )

    def shares(self, start_ns: int, end_ns: int) -> tuple[float, float]:
        """Return CPU pressure and steal time between two times, each as a fraction from 0 to 1.

        The period is extended to the nearest samples. If those samples span less than ``SPAN_NS_MIN``, both
        results are 0.
        """
        moments = [sample[0] for sample in self.samples]
        first = max(0, bisect_right(moments, start_ns) - 1)
        last = min(len(moments) - 1, bisect_left(moments, end_ns))
        if last <= first or self.samples[last][0] - self.samples[first][0] < SPAN_NS_MIN:
            return 0.0, 0.0
        since, until = self.samples[first], self.samples[last]
        took_s = (until[0] - since[0]) / NS_PER_S
        return min(1.0, (until[1] - since[1]) / took_s), min(1.0, (until[2] - since[2]) / took_s)

    def lag_s(self, start_ns: int, end_ns: int) -> float:
        """Return the longest event loop lag that overlaps the period from ``start_ns`` to ``end_ns``."""
        return max(
            (lag for at_ns, lag in self.lags if start_ns <= at_ns and at_ns - lag * NS_PER_S <= end_ns),
            default=0.0,
        )
