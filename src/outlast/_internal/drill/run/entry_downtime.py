"""Measures the downtime of each port, database and login, by opening a connection at regular intervals."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.lab.interfaces.features import ClientEntry, EntryProbe
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.results.history.features import FeatureState

PERIOD_S_MIN: Final = 1.0
SAMPLES_PER_S_MAX: Final = 3
PROMPT_S_MAX: Final = 1.5
"""A probe that takes longer has waited out an outage, for example in a pooler's queue."""


@dataclass(slots=True)
class _EntrySample:
    start_ns: int
    end_ns: int | None = None
    works: bool | None = None


class EntryDowntimes:
    """The results of all probes of the entries, by route.

    Attributes:
        is_paused: Stops the sampling, which would take turns away from another probe of a round-robin port.
    """

    def __init__(self) -> None:
        self.is_paused = False
        self._samples = defaultdict[str, list[_EntrySample]](list)

    @contextlib.asynccontextmanager
    async def sampling(self, entries: Iterable[ClientEntry]) -> AsyncIterator[None]:
        """Sample the entries during a ``with`` block."""
        probes = {entry.route: entry.sample for entry in entries if entry.sample}
        period_s = max(PERIOD_S_MIN, len(probes) / SAMPLES_PER_S_MAX)

        async def repeat(route: str, probe: EntryProbe) -> None:
            while True:
                await asyncio.sleep(period_s)
                if not self.is_paused:
                    with contextlib.suppress(
                        ClusterError, HostError
                    ):  # a probe that cannot run is no downtime
                        await self.recorded(route, probe)

        tasks = [asyncio.create_task(repeat(route, probe)) for route, probe in probes.items()]
        try:
            yield
        finally:
            await stop_polling(*tasks)

    async def recorded(self, route: str, probe: EntryProbe) -> FeatureState:
        """Run a probe, and record its result."""
        sample = _EntrySample(now_ns())
        self._samples[route].append(sample)
        try:
            state = await probe()
        finally:
            sample.end_ns = now_ns()
        sample.works = bool(state.level)
        return state

    def longest_s(self, route: str, since_ns: int) -> float:
        """Return the longest time after ``since_ns`` from a failed or slow probe to the next success, or until now."""
        longest_s, down_ns = 0.0, None
        for sample in self._samples[route]:
            end_ns = sample.end_ns or now_ns()
            if end_ns < since_ns:
                continue
            if sample.works is False or seconds_between(sample.start_ns, end_ns) > PROMPT_S_MAX:
                down_ns = down_ns or max(since_ns, sample.start_ns)
            if sample.works and down_ns:
                longest_s, down_ns = max(longest_s, seconds_between(down_ns, end_ns)), None
        return round(max(longest_s, seconds_between(down_ns, now_ns()) if down_ns else 0), 1)
