"""Measures the downtime of each port, database and login, by opening a connection at regular intervals."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable
from typing import Final, NamedTuple

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.lab.interfaces.features import ClientEntry, EntryProbe
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.results.history.features import FeatureState

PERIOD_S_MIN: Final = 1.0
SAMPLES_PER_S_MAX: Final = 3


class _EntrySample(NamedTuple):
    start_ns: int
    end_ns: int
    works: bool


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
        start_ns, state = now_ns(), await probe()
        self._samples[route].append(_EntrySample(start_ns, now_ns(), bool(state.level)))
        return state

    def longest_s(self, route: str, since_ns: int) -> float:
        """Return the longest time after ``since_ns`` from a failed probe to the next success, or until now."""
        longest_s, down_ns = 0.0, None
        for sample in sorted(sample for sample in self._samples[route] if sample.end_ns >= since_ns):
            if not sample.works:
                down_ns = down_ns or max(since_ns, sample.start_ns)
            elif down_ns:
                longest_s, down_ns = max(longest_s, seconds_between(down_ns, sample.end_ns)), None
        return round(max(longest_s, seconds_between(down_ns, now_ns()) if down_ns else 0), 1)
