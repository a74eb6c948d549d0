"""Detects leaks by extrapolating each member's use of memory, file descriptors or disk to growth per day.

The first half of a run is treated as warm-up. The second half is divided into equal blocks, and the trend is
fitted to their peaks. Peaks are used because they must fit on the machine, and usage may be much lower between them,
as after a log truncation or while a member is not the leader.

For file descriptors, the trend is fitted to the troughs instead. Connected clients inflate the peaks, whereas a leak
remains after the clients leave.

The slope is the median of the slopes between all pairs of blocks, which is robust to a few outliers. It comes
with a distribution-free confidence interval. The cost is linear in the number of samples.

Source: Sen, "Estimates of the Regression Coefficient Based on Kendall's Tau", JASA 63 (1968).
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Literal

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict, worst
from outlast._internal.results.checkers.durability.writes import nothing_acknowledged
from outlast._internal.results.history.history import TOOL, History, ResourceSample
from outlast._internal.results.history.op import Outcome

SETTLED_SHARE: Final = 0.5
"""The initial fraction of the run that is warm-up and is excluded from the trend.

Warm-up can be long. For example, the buffer in which Outlast records operations takes tens of thousands of
operations to fill.
"""
SLOPE_LEAST_S: Final = 600.0
"""The shortest period from which a trend is computed. Over a shorter one, warm-up would look like growth."""
BLOCKS: Final = 12
PEAKS_MIN: Final = 5
"""The minimum number of blocks with samples. Fewer cannot give a 95% confidence interval."""
Z_95: Final = 1.959964
DAY_S: Final = 86_400
MIB: Final = 1 << 20

Resource = Literal["memory", "descriptors", "disk"]


@dataclass(frozen=True, slots=True)
class Trend:
    """A slope and its 95% confidence interval, in units per second.

    Attributes:
        peak: The largest value after the warm-up.
    """

    slope: float
    low: float
    high: float
    peak: float


def trend(
    series: Sequence[tuple[int, float]], least_s: float = SLOPE_LEAST_S, *, troughs: bool = False
) -> Trend | None:
    """Return the trend of the peaks after the warm-up, or None if there is too little data. O(n).

    Args:
        series: Pairs of (monotonic nanoseconds, value), in time order.
        least_s: The minimum length of the period after the warm-up.
        troughs: Whether to fit the trend to each block's minimum instead of its maximum.
    """
    if not series:
        return None
    settled_ns = series[0][0] + SETTLED_SHARE * (series[-1][0] - series[0][0])
    span_ns = series[-1][0] - settled_ns
    if span_ns <= 0 or span_ns < least_s * NS_PER_S:
        return None
    blocks: defaultdict[int, list[tuple[float, float]]] = defaultdict(list)
    for at_ns, value in series:
        if at_ns >= settled_ns:
            block = min(BLOCKS - 1, int((at_ns - settled_ns) / span_ns * BLOCKS))
            blocks[block].append((value, (at_ns - settled_ns) / NS_PER_S))
    count = len(blocks)
    if count < PEAKS_MIN:
        return None
    values, times = np.array([min(seen) if troughs else max(seen) for seen in blocks.values()]).T
    first, second = np.triu_indices(count, 1)
    slopes = np.sort((values[second] - values[first]) / (times[second] - times[first]))
    spread = Z_95 * math.sqrt(count * (count - 1) * (2 * count + 5) / 18)
    rank = max(0, round((len(slopes) - spread) / 2) - 1)
    peak, _ = max(map(max, blocks.values()))
    return Trend(float(np.median(slopes)), float(slopes[rank]), float(slopes[-1 - rank]), peak)


@dataclass(frozen=True, slots=True)
class Growth:
    """Checks each member's extrapolated growth per day against a limit.

    Attributes:
        limit: The limit in MiB for memory and disk, or as a count for file descriptors.
        least_s: The minimum length of the period after the warm-up.
    """

    resource: Resource
    limit: float
    least_s: float = SLOPE_LEAST_S

    @property
    def name(self) -> str:
        """``memory_growth``, ``descriptors_growth`` or ``disk_growth``."""
        return f"{self.resource}_growth"

    def check(self, history: History, deadline: int) -> Finding:
        """Report the worst member's growth per day. O(samples).

        The evidence lists every member and, for memory, Outlast's own process. The verdict is ``fail`` if a
        member's entire confidence interval is above the limit, ``pass`` if no interval extends above it, and
        ``unknown`` otherwise. It is also ``unknown`` if the run was too short and, for memory and
        descriptors, if a member was restarted.
        """
        if not history.ops.outcome_is(Outcome.OK).any():
            return nothing_acknowledged(self.name, self.limit)
        by_node: defaultdict[str, list[ResourceSample]] = defaultdict(list)
        for sample in history.resources:
            by_node[sample.node].append(sample)
        own = by_node.pop(TOOL, [])
        if not by_node:
            said = "resource use was not sampled; only raftlog and etcd support this check"
            return Finding(self.name, Verdict.UNKNOWN, said, limit=self.limit)
        by_node |= {seen.node: by_node[seen.node] for seen in history.observations if seen.source == "node"}
        judged = [self._judge(node, samples) for node, samples in by_node.items()]
        judged.sort(key=lambda entry: -math.inf if entry[1] is None else entry[1], reverse=True)
        verdict = worst(entry[0] for entry in judged)
        judged.sort(key=lambda entry: entry[0] is not verdict)
        evidence = [entry[2] for entry in judged]
        if own and self.resource == "memory":
            evidence.append(self._judge("Outlast's own process (not checked)", own)[2])
        summary = evidence[0].message
        if verdict is Verdict.UNKNOWN and judged[0][1] is not None:
            summary += "; run for longer to find out whether that exceeds the limit"
        return Finding(self.name, verdict, summary, judged[0][1], self.limit, evidence=tuple(evidence))

    def _judge(self, node: str, samples: Sequence[ResourceSample]) -> tuple[Verdict, float | None, Evidence]:
        """Return one member's verdict, its growth per day, and the evidence that describes it."""
        if self.resource != "disk" and len({sample.pid for sample in samples}) > 1:
            said = f"{node} was restarted, so the trend of its {self.resource} cannot be measured"
            return Verdict.UNKNOWN, None, Evidence(said, (), {"node": node})
        series = [(sample.at_ns, self._amount(sample)) for sample in samples]
        found = trend(series, self.least_s, troughs=self.resource == "descriptors")
        if found is None:
            least_min = self.least_s / (1 - SETTLED_SHARE) / 60
            said = (
                f"{node} was not observed for long enough to measure a trend (more than {least_min:g} minutes are "
                "needed)"
            )
            return Verdict.UNKNOWN, None, Evidence(said, (), {"node": node})
        per_day, low, high = (round(each * DAY_S, 1) + 0.0 for each in (found.slope, found.low, found.high))
        unit = "descriptors" if self.resource == "descriptors" else f"MiB of {self.resource}"
        said = (
            f"{node} used up to {found.peak:.0f} {unit}, growing by {per_day:.0f} per day (95% confidence interval: "
            f"{low:.0f} to {high:.0f})"
        )
        details = {"per_day": per_day, "low": low, "high": high, "peak": round(found.peak, 1)}
        within = Verdict.PASS if high <= self.limit else Verdict.UNKNOWN
        return (
            Verdict.FAIL if low > self.limit else within,
            per_day,
            Evidence(said, (), {"node": node, **details}),
        )

    def _amount(self, sample: ResourceSample) -> float:
        if self.resource == "descriptors":
            return sample.descriptors
        return (sample.memory_bytes if self.resource == "memory" else sample.disk_bytes) / MIB
