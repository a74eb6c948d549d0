"""Measures the CPU time and memory used in a soak (a long-running test) by its writer, its readers and Outlast.

A sample is taken before each validation and at the end, so that the report shows whether memory use grows.
"""

from __future__ import annotations

import resource
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.documents import JSON
from outlast._internal.drill.run.load import Load, Usage
from outlast._internal.drill.run.resource_watch import own_resident_bytes
from outlast._internal.results.checkers.availability.growth import MIB, SLOPE_LEAST_S, trend
from outlast._internal.results.history.history import TOOL

WRITER: Final = "soak-writer"
GROUPS: Final = ("writer", "readers", TOOL)


@dataclass(frozen=True, slots=True)
class Sample:
    """The CPU time and memory used so far, by worker name. ``TOOL`` is the key for Outlast itself."""

    at_ns: int
    used: Mapping[str, Usage]


@dataclass(slots=True)
class Meter:
    """Collects resource usage samples. Outlast's CPU time is counted from when the meter is created."""

    samples: list[Sample] = field(default_factory=list)
    _before_s: float = field(default_factory=lambda: own_usage().cpu_s)

    async def look(self, load: Load) -> None:
        """Take a sample, omitting any worker that cannot be measured. This runs a short command on the client host."""
        own = own_usage()
        used = {TOOL: Usage(own.cpu_s - self._before_s, own.rss_bytes), **await load.usage()}
        self.samples.append(Sample(now_ns(), used))

    def figures(self, start_ns: int, pace: float) -> CostFigures:
        """Return each group's CPU share since ``start_ns``, and its memory use and growth."""
        return cost_figures(self.samples, start_ns, SLOPE_LEAST_S / pace)


@dataclass(frozen=True, slots=True)
class MemoryFigures:
    """The resident memory of a group of processes, and its trend over the second half of the samples.

    A field is None if it was not measured.
    """

    first_mib: float | None
    last_mib: float | None
    slope_mib_per_h: float | None

    def to_document(self) -> dict[str, JSON]:
        return {
            "first_mib": self.first_mib,
            "last_mib": self.last_mib,
            "slope_mib_per_h": self.slope_mib_per_h,
        }


@dataclass(frozen=True, slots=True)
class CostFigures:
    """The resource usage of the writer, the readers and Outlast itself. None means not measured.

    Attributes:
        cpu_share: The fraction of one core that the writer and the readers used together.
        shares: The fraction of one core that each group used.
        memory: The memory use of each group.
    """

    cpu_share: float | None
    shares: Mapping[str, float | None]
    memory: Mapping[str, MemoryFigures]

    def to_document(self) -> dict[str, JSON]:
        return {
            "cpu_share": self.cpu_share,
            **{f"{name}_cpu_share": share for name, share in self.shares.items()},
            "memory": {name: figures.to_document() for name, figures in self.memory.items()},
        }


def cost_figures(samples: list[Sample], start_ns: int, least_s: float = SLOPE_LEAST_S) -> CostFigures:
    """Compute the resource usage of each group of processes from the samples.

    Memory growth is fitted to the second half of the samples. The growth is None if those samples span less than
    ``least_s``.
    """
    shares: dict[str, float | None] = {}
    memory: dict[str, MemoryFigures] = {}
    for group in GROUPS:
        seen = [
            (sample.at_ns, [usage for name, usage in sample.used.items() if _group(name) == group])
            for sample in samples
        ]
        seen = [(at_ns, usages) for at_ns, usages in seen if usages]
        took_s = seconds_between(start_ns, seen[-1][0]) if seen else 0.0
        cpu_s = sum(usage.cpu_s for usage in seen[-1][1]) if seen else 0.0
        shares[group] = cpu_s / took_s if took_s > 0 else None
        sizes = [(at_ns, sum(usage.rss_bytes for usage in usages) / MIB) for at_ns, usages in seen]
        memory[group] = MemoryFigures(
            round(sizes[0][1], 1) if sizes else None,
            round(sizes[-1][1], 1) if sizes else None,
            _slope_per_h(sizes, least_s),
        )
    clients = [share for name, share in shares.items() if name != TOOL and share is not None]
    return CostFigures(
        round(sum(clients), 4) if clients else None,
        {name: None if share is None else round(share, 4) for name, share in shares.items()},
        memory,
    )


def _group(name: str) -> str:
    return {WRITER: "writer", TOOL: TOOL}.get(name, "readers")


def _slope_per_h(sizes: list[tuple[int, float]], least_s: float) -> float | None:
    found = trend(sizes, least_s)
    return None if found is None else round(found.slope * 3600, 3) + 0.0  # Adding 0.0 turns -0.0 into 0.0.


def own_usage() -> Usage:
    """Return this process's CPU time, over all threads, and its current resident memory."""
    spent = resource.getrusage(resource.RUSAGE_SELF)
    return Usage(spent.ru_utime + spent.ru_stime, own_resident_bytes())
