"""Measures the downtime of each port, database and login, by opening a connection at regular intervals."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.clock import deadline_ns, now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.lab.interfaces.features import ClientEntry, EntryProbe
from outlast._internal.lab.interfaces.wait import stop_polling
from outlast._internal.results.checkers.availability.relapses import HANG_NS_MIN
from outlast._internal.results.checkers.overload import too_busy
from outlast._internal.results.history.features import FeatureKind, FeatureState
from outlast._internal.results.history.history import STEADY_S, FaultRecord
from outlast._internal.results.history.lateness import Lateness

PERIOD_S_MIN: Final = 1.0
SAMPLES_PER_S_MAX: Final = 3
_PAUSE_S: Final = 0.5
_PAUSE_AFTER_RELAPSE_S: Final = 0.25
_CLOSE_GAP_S_MAX: Final = 0.9
"""Two probes are close if the time between them is shorter than this."""
_PORTS: Final = (FeatureKind.PORT, FeatureKind.READ_PORT)
PROMPT_S_MAX: Final = 1.5
"""A probe that takes longer has waited out an outage, for example in a pooler's queue."""


@dataclass(slots=True)
class _EntrySample:
    start_ns: int
    end_ns: int | None = None
    works: bool | None = None


@dataclass(slots=True)
class _Outage:
    start_ns: int
    end_ns: int | None = None
    has_failures: bool = False
    has_relapsed: bool = False


class EntryDowntimes:
    """The results of all probes of the entries, by route.

    Args:
        faults: The run's faults. The caller keeps this list up to date.

    Attributes:
        is_paused: Stops the sampling, which would take turns away from another probe of a round-robin port.
    """

    def __init__(self, faults: Sequence[FaultRecord] = ()) -> None:
        self.is_paused = False
        self._faults = faults
        self._samples = defaultdict[str, list[_EntrySample]](list)
        self._skipping_ns: dict[str, float] = {}
        self._carried_from_ns: dict[str, list[int]] = {}

    @contextlib.asynccontextmanager
    async def sampling(self, entries: Sequence[ClientEntry], *, closely: bool = False) -> AsyncIterator[None]:
        """Sample the entries during a ``with`` block. With ``closely``, do so as if a fault lasted."""
        probes = {entry.route: entry.sample for entry in entries if entry.sample}
        self._skipping_ns = {entry.route: entry.skipping_s * NS_PER_S for entry in entries}
        period_s = _PAUSE_S if closely else max(PERIOD_S_MIN, len(probes) / SAMPLES_PER_S_MAX)
        ports = {entry.route for entry in entries if entry.kind in _PORTS}

        async def repeat(route: str, probe: EntryProbe) -> None:
            while True:
                await self._wait_for_turn(period_s, is_port=route in ports)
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

    async def _wait_for_turn(self, period_s: float, *, is_port: bool) -> None:
        """Wait for ``period_s``, or only briefly while a fault calls for close probes.

        A port gets them for as long as a fault lasts. Databases and logins can be many, so they get them only for
        the first steady period of each fault.
        """
        due_ns = deadline_ns(period_s)
        while (left_s := seconds_between(now_ns(), due_ns)) > 0:
            await asyncio.sleep(min(left_s, _PAUSE_S))
            fault_ns = self._latest_fault_ns()
            if fault_ns and (is_port or seconds_between(fault_ns, now_ns()) < STEADY_S + 2 * _PAUSE_S):
                return

    def _latest_fault_ns(self) -> int:
        """Return when the latest fault that still lasts began, or 0."""
        return max((fault.started_ns for fault in self._faults if fault.healed_ns is None), default=0)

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

    def add(self, route: str, *, works: bool) -> None:
        """Record the result of a probe that has just ended."""
        self._samples[route].append(_EntrySample(now_ns(), now_ns(), works))

    def carry_outage(self, route: str) -> bool:
        """Make a route's current outage count in every later ``longest_s``. Return whether it has one."""
        outages = self._outages(route, 0)
        if not outages or outages[-1].end_ns is not None or not outages[-1].has_failures:
            return False
        self._carried_from_ns.setdefault(route, []).append(outages[-1].start_ns)
        return True

    def longest_s(self, route: str, since_ns: int) -> float:
        """Return the longest outage that was carried or came after ``since_ns``. One that goes on counts until now."""
        carried_ns = self._carried_from_ns.get(route, ())
        outages = [outage for outage in self._outages(route, 0) if outage.start_ns in carried_ns]
        outages += self._outages(route, since_ns)
        lengths_s = [seconds_between(outage.start_ns, outage.end_ns or now_ns()) for outage in outages]
        return round(max(lengths_s, default=0.0), 1)

    async def stays_up(self, entry: ClientEntry, since_ns: int, confirm_s: float) -> bool:
        """Probe an entry closely, until it is steady or fails.

        The regular samples are too far apart for that: they can all fall between the failures. If the entry has not
        failed since ``since_ns``, the close probes that it has had up to now count.
        """
        if entry.sample is None:
            return True
        outages = [outage for outage in self._outages(entry.route, since_ns) if outage.has_failures]
        pause_s = _PAUSE_S
        if not outages:
            watch_s = self._unwatched_s(entry.route, max(since_ns, self._latest_fault_ns()), confirm_s)
        elif len(outages) > 1 or outages[-1].has_relapsed:
            watch_s = STEADY_S
            pause_s = _PAUSE_AFTER_RELAPSE_S
        else:
            watch_s = confirm_s
        until_ns = deadline_ns(watch_s)
        hang_ns = HANG_NS_MIN + entry.skipping_s * NS_PER_S
        while now_ns() < until_ns:
            began_ns = now_ns()
            state, _ = await asyncio.gather(self.recorded(entry.route, entry.sample), asyncio.sleep(pause_s))
            if not state.level or now_ns() - began_ns >= hang_ns:
                return False
        return True

    def _unwatched_s(self, route: str, since_ns: int, confirm_s: float) -> float:
        """Return how much longer a route needs close probes, to have had them for the last ``confirm_s``.

        An earlier series does not count, because the entry may have begun to flap since.
        """
        first_ns = 0
        last_ns = 0
        for sample in self._samples[route]:
            if sample.start_ns < since_ns or sample.end_ns is None or not sample.works:
                continue
            if seconds_between(last_ns, sample.start_ns) > _CLOSE_GAP_S_MAX:
                first_ns = sample.start_ns
            last_ns = max(last_ns, sample.end_ns)
        if seconds_between(last_ns, now_ns()) > _CLOSE_GAP_S_MAX:
            return confirm_s
        return confirm_s - seconds_between(first_ns, now_ns())

    def is_proved(self, route: str, confirm_s: float) -> bool:
        """Return whether close probes of a route have shown steady service, up to now."""
        return self._unwatched_s(route, 0, confirm_s) <= 0 and self.is_steady(route, 0, confirm_s)

    def is_steady(self, route: str, since_ns: int, confirm_s: float) -> bool:
        """Return whether service has lasted since the last failure: for ``confirm_s``, or longer after a relapse."""
        outages = [outage for outage in self._outages(route, since_ns) if outage.has_failures]
        if not outages:
            return True
        last = outages[-1]
        if last.end_ns is None:
            return False
        return seconds_between(last.end_ns, now_ns()) >= (STEADY_S if last.has_relapsed else confirm_s)

    def overload_doubt(self, route: str, lateness: Lateness | None) -> str:
        """Return why overload may be all that keeps a route from being steady, or "".

        That is so if its latest probes were slow but none failed, while the machine was too busy.
        """
        since_ns = now_ns() - int(2 * STEADY_S * NS_PER_S)
        latest = [sample for sample in self._samples[route] if (sample.end_ns or now_ns()) >= since_ns]
        if any(sample.works is False for sample in latest) or not any(sample.works for sample in latest):
            return ""
        reason = too_busy(lateness, tuple(self._faults), since_ns, now_ns())
        return reason and f"its probes were slow, and {reason}"

    def _outages(self, route: str, since_ns: int) -> list[_Outage]:
        """Return the periods from a failed or slow probe to a success that no failure follows within ``STEADY_S``."""
        outages: list[_Outage] = []
        for sample in self._samples[route]:
            end_ns = sample.end_ns or now_ns()
            if end_ns < since_ns:
                continue
            waited_ns = end_ns - sample.start_ns - self._skipping_ns.get(route, 0)
            has_failed = sample.works is False or waited_ns >= HANG_NS_MIN
            if has_failed or waited_ns > PROMPT_S_MAX * NS_PER_S:
                _add_interruption(outages, max(since_ns, sample.start_ns), has_failed=has_failed)
            if sample.works and outages and outages[-1].end_ns is None:
                outages[-1].end_ns = end_ns
        return outages


def _add_interruption(outages: list[_Outage], at_ns: int, *, has_failed: bool) -> None:
    """Start an outage, or extend the last one. A probe that is only slow does not count as a relapse."""
    if not outages:
        outages.append(_Outage(at_ns))
    elif (ended_ns := outages[-1].end_ns) is not None:
        if has_failed and seconds_between(ended_ns, at_ns) < STEADY_S:
            outages[-1].end_ns = None
            outages[-1].has_relapsed = True
        else:
            outages.append(_Outage(at_ns))
    outages[-1].has_failures |= has_failed
